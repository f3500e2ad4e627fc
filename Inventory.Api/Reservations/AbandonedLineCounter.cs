using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Inventory.Reservations;

/// <summary>
/// The number of order lines that ended unpaid on one day, for one customer or network address (the holder). The id is
/// <c>HOLDER/DATE</c>.
/// </summary>
internal sealed record AbandonedLines(long Count);

/// <summary>
/// Limits each caller's unpaid orders. They cost nothing, so an attacker could otherwise fill Redis with them.
/// </summary>
internal sealed class AbandonedLineCounter(IRedisStore store, IOptions<ReservationOptions> options, TimeProvider clock)
{
    public async Task<bool> HasReachedLimitAsync(string holder, CancellationToken cancellationToken)
    {
        var abandoned = await store.GetAsync<AbandonedLines>(IdOf(holder), cancellationToken);
        return abandoned?.Count >= options.Value.MaxAbandonedLines;
    }

    public Task AddAsync(string holder, int lines, CancellationToken cancellationToken)
    {
        var id = IdOf(holder);
        return store.TransactAsync(async tx =>
        {
            var earlier = await tx.GetAsync<AbandonedLines>(id);
            var count = lines + (earlier?.Count ?? 0);
            tx.Set(id, new AbandonedLines(count), TimeSpan.FromDays(1));
        }, new() { IsRepeatable = true }, cancellationToken);
    }

    private string IdOf(string holder)
    {
        return string.Create(CultureInfo.InvariantCulture, $"{holder}/{clock.GetUtcNow():yyyy-MM-dd}");
    }
}
