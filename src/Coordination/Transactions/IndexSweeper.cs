using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Removes the index entries of expired records, because Redis runs no code when a key expires.</summary>
/// <remarks>The sweep only frees memory. Readers already ignore these entries.</remarks>
internal sealed class IndexSweeper(RedisDeployment deployment, RedisStore store, ILogger<IndexSweeper> logger) : BackgroundService
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(15);

    public static async Task SweepAsync(RedisStore store, DateTimeOffset now, CancellationToken cancellationToken)
    {
        IMarkStore raw = store;
        var due = now.ToUnixTimeMilliseconds();
        await Task.WhenAll(store.Records.Indexed.Select(async type =>
        {
            foreach (var key in type.Layout.Tags.Select(type.SweepKeyOf))
            {
                while (await raw.ListUpToAsync(key, due, cancellationToken).ConfigureAwait(false) is [_, ..] notes)
                {
                    await raw.TransactAsync(work: null, async tx =>
                    {
                        await Task.WhenAll(notes.Select(note => ((Transaction)tx).SweepAsync(type, note, now))).ConfigureAwait(false);
                        return true;
                    }, new TransactionOptions { Durability = Durability.Memory, EvenIfFull = true }, cancellationToken)
                        .ConfigureAwait(false);
                }
            }
        })).ConfigureAwait(false);
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) => Loop.EveryAsync(s_interval, store.Clock, async () =>
    {
        await deployment.WaitUntilActiveAsync(stoppingToken).ConfigureAwait(false);
        await SweepAsync(store, store.Clock.GetUtcNow(), stoppingToken).ConfigureAwait(false);
    }, Log, stoppingToken);

    // The connection already logs that Redis is unavailable.
    private void Log(Exception e) => logger.Log(RedisFailure.IsOutage(e) ? LogLevel.Debug : LogLevel.Warning,
        "Removing expired records from their indexes failed and will be retried: {Reason}", e.Message);
}
