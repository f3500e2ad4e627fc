using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using Microsoft.Extensions.Options;

namespace AspireRedis.Inventory.Reservations;

/// <summary>Identifies the order and the customer that ask for a reservation.</summary>
/// <param name="OrderId">The order id.</param>
/// <param name="Holder">The customer or network address whose quotas apply.</param>
/// <param name="AbandonedLinesTask">The number of order lines that the holder has left unpaid today.</param>
internal sealed record Buyer(string OrderId, string Holder, Task<long> AbandonedLinesTask);

/// <summary>
/// The used part of a quota. The record <c>SKU/HOLDER</c> counts the items that are reserved but not paid. The record
/// <c>HOLDER/abandoned/DATE</c> counts the order lines that have ended unpaid.
/// </summary>
[RedisName("used-quota")]
internal sealed record UsedQuota(long Count);

/// <summary>Limits each holder's unpaid orders. They cost nothing, so an attacker could otherwise block all stock, or fill Redis.</summary>
internal sealed class Quotas(IRedisStore store, IOptions<ReservationOptions> options, TimeProvider clock)
{
    public static async Task<long> GetUnpaidAsync(IRedisTransaction tx, string sku, string holder)
    {
        var used = await tx.GetAsync<UsedQuota>(UnpaidIdOf(sku, holder));
        return used?.Count ?? 0;
    }

    /// <summary>Counts items as unpaid. A negative quantity ends that.</summary>
    public static async Task AddUnpaidAsync(IRedisTransaction tx, string sku, string holder, long quantity)
    {
        var count = await GetUnpaidAsync(tx, sku, holder) + quantity;
        if (count > 0)
        {
            tx.Set(UnpaidIdOf(sku, holder), new UsedQuota(count));
        }
        else
        {
            tx.Delete<UsedQuota>(UnpaidIdOf(sku, holder));
        }
    }

    public async Task<long> GetAbandonedAsync(string holder, CancellationToken cancellationToken)
    {
        var used = await store.GetAsync<UsedQuota>(AbandonedIdOf(holder), cancellationToken);
        return used?.Count ?? 0;
    }

    public Task AddAbandonedAsync(string holder, int lines, CancellationToken cancellationToken)
    {
        var id = AbandonedIdOf(holder);
        return store.TransactAsync(async tx =>
        {
            var earlier = await tx.GetAsync<UsedQuota>(id);
            var count = lines + (earlier?.Count ?? 0);
            tx.Set(id, new UsedQuota(count), TimeSpan.FromDays(1));
        }, new() { IsRepeatable = true }, cancellationToken);
    }

    /// <summary>Returns the reason for a refusal if the buyer would exceed a quota; otherwise, null.</summary>
    public async Task<Refusal?> CheckAsync(Buyer buyer, Product product, long unpaid)
    {
        var limits = options.Value;
        if (await buyer.AbandonedLinesTask >= limits.MaxAbandonedLines)
        {
            return Refusal.TooManyUnpaidOrders;
        }
        var maxUnpaid = Math.Max(limits.AlwaysAllowedItems, product.OnHand * limits.MaxUnpaidShare);
        return unpaid > maxUnpaid ? Refusal.TooManyUnpaidItems : null;
    }

    private static string UnpaidIdOf(string sku, string holder) => $"{sku}/{holder}";

    private string AbandonedIdOf(string holder)
    {
        return string.Create(CultureInfo.InvariantCulture, $"{holder}/abandoned/{clock.GetUtcNow():yyyy-MM-dd}");
    }
}
