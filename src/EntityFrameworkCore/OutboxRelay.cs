using System.Collections.Concurrent;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Moves events from the outbox to Redis, and deletes expired inbox rows. Runs as a leader service.</summary>
/// <remarks>
/// It does not remember the last id it read, because a row with a lower id can commit later. It deletes a row only
/// after Redis has stored the event. After a crash, the next relay publishes the row again, with the same event id.
/// </remarks>
internal sealed class OutboxRelay<TContext>(Outbox<TContext> outbox, ILease lease, ILogger<Outbox> logger)
    : BackgroundService, IChannelHandler<OutboxWake>
    where TContext : DbContext
{
    private const int MaxBatchRows = 500;
    private const int MaxBatchLength = 4_000_000;
    private const int MaxDeletedMarks = 5000;
    private const long MinRetryMilliseconds = 1000;
    private const long MaxRetryMilliseconds = 300_000;

    private readonly ConcurrentDictionary<(string Stream, Partitions? Partitions), PartitionLayout> _layouts = new();
    private bool _hasLastBatchFailed;

    public Task HandleAsync(OutboxWake message, CancellationToken cancellationToken)
        => message.Name == outbox.Name ? WakeAsync() : Task.CompletedTask;

    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken) => WakeAsync();

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var subscription = await outbox.Channels.SubscribeAsync(this, stoppingToken).ConfigureAwait(false);
        await using var disposal = subscription.ConfigureAwait(false);
        var clock = outbox.Store.Clock;
        outbox.HasRelay = true;

        // The relay pauses in real time even in a test, because the database does not follow a fake clock.
        var relaying = Loop.KeepRunningAsync(
            TimeSpan.FromSeconds(1), TimeProvider.System, () => RelayAsync(stoppingToken), Log, stoppingToken);
        var polling = Loop.EveryAsync(outbox.Options.PollInterval, clock, WakeAsync, Log, stoppingToken);
        var cleaning = Loop.EveryAsync(
            TimeSpan.FromMinutes(1), clock, () => DeleteOldMarksAsync(stoppingToken), Log, stoppingToken);
        await Task.WhenAll(relaying, polling, cleaning).ConfigureAwait(false);
        outbox.HasRelay = false;
    }

    private static bool IsFaultOfRow(Exception e)
        => e is not (OperationCanceledException or LeaseLostException or CoordinationException { IsTransient: true })
            && !RedisFailure.IsOutage(e);

    private void Log(Exception e)
        => logger.LogWarning(e, "The relay of the outbox {Outbox} failed. It retries.", outbox.Name);

    private Task WakeAsync() => outbox.LocalWakeUps.Writer.WriteAsync(true).AsTask();

    private async Task RelayAsync(CancellationToken stopping)
    {
        var hasMore = await outbox.UseAsync(database => RelayBatchAsync(database, stopping)).ConfigureAwait(false);
        if (!hasMore)
        {
            // Under load, this pause makes the batches larger, which saves work in the database and in Redis.
            await Task.Delay(TimeSpan.FromMilliseconds(20), TimeProvider.System, stopping).ConfigureAwait(false);
            await outbox.LocalWakeUps.Reader.ReadAsync(stopping).ConfigureAwait(false);
        }
    }

    /// <summary>Returns true if the batch was full.</summary>
    private async Task<bool> RelayBatchAsync(DbContext database, CancellationToken stopping)
    {
        List<OutboxEvent> rows = [];
        var length = 0L;
        var due = outbox.DueRows(database).OrderBy(row => row.Id).Take(MaxBatchRows).AsAsyncEnumerable();
        await foreach (var row in due.WithCancellation(stopping).ConfigureAwait(false))
        {
            rows.Add(row);
            length += row.Content.Length;
            if (length >= MaxBatchLength)
            {
                break;
            }
        }

        // If one shard is unavailable, the rows that were published to other shards are still deleted.
        var outcomes = new ConcurrentDictionary<OutboxEvent, Exception?>();
        var publishing = Task.WhenAll(
            rows.GroupBy(row => row.Stream).Select(stream => PublishStreamAsync([.. stream], outcomes, stopping)));
        await publishing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _hasLastBatchFailed = publishing.IsFaulted;
        await StoreOutcomesAsync(database, outcomes, stopping).ConfigureAwait(false);
        await publishing.ConfigureAwait(false);
        return rows.Count == MaxBatchRows || length >= MaxBatchLength;
    }

    /// <summary>Publishes the rows of one stream together or, if that fails, one by one.</summary>
    private async Task PublishStreamAsync(
        OutboxEvent[] rows, ConcurrentDictionary<OutboxEvent, Exception?> outcomes, CancellationToken stopping)
    {
        if (_hasLastBatchFailed)
        {
            await ThrowIfUnavailableAsync(rows[0].Stream, stopping).ConfigureAwait(false);
        }

        if (await TryPublishAsync(rows, stopping).ConfigureAwait(false) is null)
        {
            Array.ForEach(rows, row => outcomes[row] = null);
            return;
        }

        HashSet<long?> blockedKeys = [];
        foreach (var row in rows)
        {
            if (row.KeyHash is not null && blockedKeys.Contains(row.KeyHash))
            {
                continue;
            }

            outcomes[row] = await TryPublishAsync([row], stopping).ConfigureAwait(false);
            if (outcomes[row] is not null)
            {
                blockedKeys.Add(row.KeyHash);
            }
        }
    }

    /// <summary>Runs a transaction without changes in the partition of a stream, which also waits for the replicas.</summary>
    /// <remarks>A primary without its replicas still stores the events, so each retry would add another copy of them.</remarks>
    private async Task ThrowIfUnavailableAsync(string stream, CancellationToken stopping)
    {
        try
        {
            await outbox.Store.TransactAsync(tx => ReadFenceAsync((Transaction)tx), null, stopping).ConfigureAwait(false);
        }
        catch (Exception e) when (IsFaultOfRow(e))
        {
            // The attempt to publish the rows reports this.
        }

        Task ReadFenceAsync(Transaction transaction)
        {
            transaction.Use(stream);
            return transaction.FenceAsync(lease);
        }
    }

    /// <summary>Returns null, or the exception that one of the rows has caused. Throws if Redis is unavailable.</summary>
    private async Task<Exception?> TryPublishAsync(OutboxEvent[] rows, CancellationToken stopping)
    {
        try
        {
            await outbox.Store.TransactAsync(tx => WriteAsync((Transaction)tx, rows), null, stopping)
                .ConfigureAwait(false);
            return null;
        }
        catch (Exception e) when (IsFaultOfRow(e))
        {
            return e;
        }
    }

    private Task WriteAsync(Transaction transaction, OutboxEvent[] rows)
    {
        foreach (var row in rows)
        {
            var content = StoredChange.Parse(row.Content);
            transaction.Add(content.ToChange(row.Stream), LayoutOf(content));
        }

        // Otherwise, a relay that was suspended could restore a timer that its successor has cancelled.
        return transaction.FenceAsync(lease);
    }

    private PartitionLayout LayoutOf(StoredChange content) => _layouts.GetOrAdd((content.Stream, content.Partitions), _ =>
    {
        var known = outbox.Store.Events.StreamOf(content.Stream).Layout;
        return known.Partitions == content.Partitions ? known : new PartitionLayout(content.Stream, content.Partitions);
    });

    private async Task StoreOutcomesAsync(
        DbContext database, ConcurrentDictionary<OutboxEvent, Exception?> outcomes, CancellationToken stopping)
    {
        var table = database.Set<OutboxEvent>();
        var published = outcomes.Where(outcome => outcome.Value is null).Select(outcome => outcome.Key.Id).ToList();
        if (published.Count > 0)
        {
            await table.Where(row => published.Contains(row.Id)).ExecuteDeleteAsync(stopping).ConfigureAwait(false);
        }

        foreach (var (failed, failure) in outcomes.Where(outcome => outcome.Value is not null))
        {
            logger.LogError(
                failure,
                "Row {Id} of the outbox {Outbox} cannot be published to {Stream}. "
                    + "It is retried, and later rows with its key wait.",
                failed.Id, outbox.Name, failed.Stream);

            // Waiting as long as the row has existed doubles the delay with each attempt.
            var now = outbox.Now;
            var retryAt = now + Math.Clamp(now - failed.CreatedAt, MinRetryMilliseconds, MaxRetryMilliseconds);
            var error = failure!.Message.Replace('\0', ' ');
            await table.Where(row => row.Id == failed.Id)
                .ExecuteUpdateAsync(
                    set => set.SetProperty(row => row.RetryAt, retryAt).SetProperty(row => row.Error, error), stopping)
                .ConfigureAwait(false);
        }
    }

    private async Task DeleteOldMarksAsync(CancellationToken stopping)
    {
        var limit = outbox.Now - (long)outbox.Options.InboxRetentionPeriod.TotalMilliseconds;
        int deleted;
        do
        {
            deleted = await outbox.UseAsync(database => database.Set<InboxMark>()
                .Where(mark => mark.HandledAt < limit)
                .OrderBy(mark => mark.HandledAt)
                .Take(MaxDeletedMarks)
                .ExecuteDeleteAsync(stopping)).ConfigureAwait(false);
        }
        while (deleted == MaxDeletedMarks);
    }
}
