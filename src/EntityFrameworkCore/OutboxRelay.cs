using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Moves events from the outbox to Redis, and deletes expired inbox rows. Runs as a leader service.</summary>
/// <remarks>
/// It does not remember the last id it read, because a row with a lower id can commit later. It deletes a row only
/// after Redis has stored the event. Until then, a <see cref="RelayedRow"/> keeps the next relay from publishing it again.
/// </remarks>
internal sealed class OutboxRelay<TContext>(Outbox<TContext> outbox, ILease lease)
    : BackgroundService, IChannelHandler<OutboxWake>
    where TContext : DbContext
{
    private const int MaxBatchRows = 500;
    private const int MaxBatchLength = 4_000_000;
    private const long MinRetryMilliseconds = 1000;
    private const long MaxRetryMilliseconds = 300_000;

    // The relay waits in real time even in a test, because the database does not follow a fake clock.
    private static readonly TimeSpan s_minFailurePause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_maxBatchWait = TimeSpan.FromMilliseconds(250);

    // Retries are due at whole seconds, so the relay need not search for them again in the same second.
    private long _secondWithoutRetries;

    public Task HandleAsync(OutboxWake message, CancellationToken cancellationToken)
        => message.Name == outbox.Name ? WakeAsync() : Task.CompletedTask;

    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken) => WakeAsync();

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var subscription = await outbox.Channels.SubscribeAsync(this, stoppingToken).ConfigureAwait(false);
        await using var disposal = subscription.ConfigureAwait(false);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stoppingToken);
        var clock = outbox.Store.Clock;
        var cleaner = new InboxCleaner(outbox);
        outbox.HasRelay = true;

        var polling = Loop.EveryAsync(outbox.Options.PollInterval, clock, WakeAsync, Log, ending.Token);
        var cleaning = Loop.EveryAsync(TimeSpan.FromMinutes(1), clock, () => cleaner.CleanAsync(ending.Token), Log, ending.Token);
        try
        {
            while (true)
            {
                var hasMore = await RelayOrGiveUpAsync(ending.Token).ConfigureAwait(false);
                if (!hasMore)
                {
                    await WaitForWorkAsync(ending.Token).ConfigureAwait(false);
                }
            }
        }
        finally
        {
            outbox.HasRelay = false;
            await ending.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll([polling, cleaning, .. outbox.Batches.Select(batch => batch.Completion)])
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private void Log(Exception e) => outbox.LogFailure(LogLevel.Warning, e, "cannot use the database");

    private Task WakeAsync() => outbox.LocalWakeUps.Writer.WriteAsync(true).AsTask();

    private async Task WaitForWorkAsync(CancellationToken stopping)
    {
        // Under load, this pause makes the batches larger, which saves work in the database and in Redis.
        await Task.Delay(TimeSpan.FromMilliseconds(20), TimeProvider.System, stopping).ConfigureAwait(false);
        var woken = outbox.LocalWakeUps.Reader.WaitToReadAsync(stopping).AsTask();
        await Task.WhenAny([woken, .. outbox.Batches.Select(batch => batch.Completion)]).ConfigureAwait(false);
        stopping.ThrowIfCancellationRequested();
        outbox.LocalWakeUps.Reader.TryRead(out _);
    }

    /// <summary>Retries a failing database for up to the lease's time to live. Then it throws, which releases the lease.</summary>
    private async Task<bool> RelayOrGiveUpAsync(CancellationToken stopping)
    {
        var start = Stopwatch.GetTimestamp();
        for (var pause = s_minFailurePause; ; pause *= 2)
        {
            try
            {
                return await RelayAsync(stopping).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                stopping.ThrowIfCancellationRequested();
                if (Stopwatch.GetElapsedTime(start) + pause > outbox.Options.LeaseTtl)
                {
                    throw new InvalidOperationException($"The relay cannot use the database: {e.Message}", e);
                }

                Log(e);
                await Task.Delay(pause, TimeProvider.System, stopping).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Publishes the next rows. Returns true if more rows may be due.</summary>
    private async Task<bool> RelayAsync(CancellationToken stopping)
    {
        await StoreOutcomesAsync(outbox.Batches, stopping).ConfigureAwait(false);

        // Retries have their own query, so that they cannot take the places of new rows.
        var retries = await ReadRetriesAsync(stopping).ConfigureAwait(false);
        var rows = await ReadAsync(database => database.NewRows(outbox.Name), stopping).ConfigureAwait(false);
        List<RelayBatch> started = [];
        foreach (var stream in retries.Concat(rows).OrderBy(row => row.Id).GroupBy(row => row.Stream))
        {
            var batch = new RelayBatch(outbox, lease, stream.Key, stopping);
            batch.Start(stream);
            outbox.Batches.Add(batch);
            started.Add(batch);
        }

        // A slow batch continues in the background, so that an unavailable shard does not delay the other shards.
        await Task.WhenAll(started.Select(batch => batch.Completion)).WaitAsync(s_maxBatchWait, stopping)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await StoreOutcomesAsync(started, stopping).ConfigureAwait(false);
        var isFull = rows.Count == MaxBatchRows || rows.Sum(row => (long)row.Content.Length) >= MaxBatchLength;
        return isFull || retries.Count > 0;
    }

    private async Task<List<OutboxEvent>> ReadRetriesAsync(CancellationToken stopping)
    {
        var now = outbox.Now;
        if (now / 1000 == _secondWithoutRetries)
        {
            return [];
        }

        var rows = await ReadAsync(database => database.DueRetries(outbox.Name, now), stopping).ConfigureAwait(false);
        if (rows.Count == 0 && outbox.Batches.Count == 0)
        {
            _secondWithoutRetries = now / 1000;
        }

        return rows;
    }

    /// <summary>Reads the first rows of a query, skipping streams whose previous batch is still in progress.</summary>
    private Task<List<OutboxEvent>> ReadAsync(Func<DbContext, IQueryable<OutboxEvent>> query, CancellationToken stopping)
    {
        var busyStreams = outbox.Batches.ConvertAll(batch => batch.Stream);
        return outbox.UseAsync(ReadRowsAsync, stopping);

        async Task<List<OutboxEvent>> ReadRowsAsync(DbContext database, CancellationToken token)
        {
            List<OutboxEvent> rows = [];
            var length = 0L;
            var due = query(database).Where(row => !busyStreams.Contains(row.Stream)).OrderBy(row => row.Id).Take(MaxBatchRows);
            await foreach (var row in due.AsAsyncEnumerable().WithCancellation(token).ConfigureAwait(false))
            {
                rows.Add(row);
                length += row.Content.Length;
                if (length >= MaxBatchLength)
                {
                    break;
                }
            }

            return rows;
        }
    }

    /// <summary>Deletes or postpones the rows of the finished batches.</summary>
    private async Task StoreOutcomesAsync(List<RelayBatch> batches, CancellationToken stopping)
    {
        var finished = batches.FindAll(batch => batch.Completion.IsCompleted);
        var published = finished.SelectMany(batch => batch.Published).ToList();
        if (published.Count > 0)
        {
            await DeleteAsync(published, stopping).ConfigureAwait(false);
        }

        foreach (var batch in finished.Where(batch => batch.Published.Count > 0))
        {
            outbox.DeletedRows[batch.Stream] = await FindDeletedAsync(batch, stopping).ConfigureAwait(false);
        }

        foreach (var failures in finished.SelectMany(batch => batch.Failures).GroupBy(failure => failure.Value.Message))
        {
            outbox.LogFailure(LogLevel.Error, failures.First().Value, "cannot publish some rows (see their column Error)");
            var rows = failures.Select(failure => failure.Key).ToList();
            await outbox.UseAsync((database, token) => PostponeAsync(database, rows, failures.Key, token), stopping)
                .ConfigureAwait(false);
        }

        outbox.Batches.RemoveAll(finished.Contains);
    }

    private async Task DeleteAsync(List<OutboxEvent> rows, CancellationToken stopping)
    {
        var deleted = await outbox.UseAsync((database, token) => database.StoredRows(rows).ExecuteDeleteAsync(token), stopping)
            .ConfigureAwait(false);
        if (deleted == rows.Count)
        {
            return;
        }

        // An operator or another relay may have deleted some of the rows first.
        if (await outbox.UseAsync((database, token) => database.StoredRows(rows).AnyAsync(token), stopping).ConfigureAwait(false))
        {
            throw new InvalidOperationException(
                "The outbox still has rows that the relay has deleted. Remove the trigger or policy that keeps them.");
        }
    }

    /// <summary>Returns the noted rows that no longer exist, after the batch's own rows were deleted.</summary>
    private async Task<HashSet<RelayedRow>> FindDeletedAsync(RelayBatch batch, CancellationToken stopping)
    {
        var others = batch.Noted.Select(row => row.Id).Except(batch.Published.Select(row => row.Id)).ToList();
        if (others.Count == 0)
        {
            return batch.Noted;
        }

        var existing = await outbox.UseAsync(FindExistingAsync, stopping).ConfigureAwait(false);
        return [.. batch.Noted.Where(row => !existing.Contains(row.Id))];

        Task<HashSet<long>> FindExistingAsync(DbContext database, CancellationToken token)
            => database.AllRows<OutboxEvent>().Select(row => row.Id).Where(id => others.Contains(id)).ToHashSetAsync(token);
    }

    private Task<int> PostponeAsync(DbContext database, List<OutboxEvent> rows, string error, CancellationToken token)
    {
        // The delay equals the age of the newest row, so it doubles with each attempt.
        var now = outbox.Now;
        var delay = Math.Clamp(now - rows.Max(row => row.EnqueuedAt), MinRetryMilliseconds, MaxRetryMilliseconds);
        var retryAt = (now + delay) / 1000 * 1000;

        // The application may have limited the length of all text columns.
        var maxLength = database.Set<OutboxEvent>().EntityType.GetProperty(nameof(OutboxEvent.Error)).GetMaxLength();
        var text = error.Replace('\0', ' ');
        if (maxLength > 0 && text.Length > maxLength)
        {
            text = text[..maxLength.Value];
        }

        return database.StoredRows(rows).ExecuteUpdateAsync(
            set => set.SetProperty(row => row.RetryAt, retryAt).SetProperty(row => row.Error, text), token);
    }
}
