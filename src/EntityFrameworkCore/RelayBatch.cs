using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Publishes some rows of one stream, and keeps their outcomes. While Redis is unavailable, it waits.</summary>
internal sealed class RelayBatch(Outbox outbox, ILease lease, string stream, CancellationToken stopping)
{
    private const int MaxPauseSeconds = 30;

    private readonly Dictionary<OutboxEvent, Exception> _failures = [];

    // For each key, the id of its first row that has failed.
    private readonly Dictionary<long, long> _firstFailures = [];

    private readonly HashSet<RelayedRow> _deleted = outbox.DeletedRows.GetValueOrDefault(stream, []);

    public string Stream => stream;

    /// <summary>Gets a task that ends when the outcomes are final. A row without an outcome is read again later.</summary>
    public Task Completion { get; private set; } = Task.CompletedTask;

    public List<OutboxEvent> Published { get; } = [];

    /// <summary>Gets the rows that Redis lists as published after the last commit. The relay skips a listed row.</summary>
    /// <remarks>The list can include rows that an earlier relay has published.</remarks>
    public HashSet<RelayedRow> Noted { get; private set; } = [];

    /// <summary>Gets the rows that have failed after all earlier rows with their key were published.</summary>
    public IEnumerable<KeyValuePair<OutboxEvent, Exception>> Failures
        => Completion.IsCompletedSuccessfully ? _failures.Where(failure => !IsBlocked(failure.Key)) : [];

    public void Start(IEnumerable<OutboxEvent> rows) => Completion = RunAsync(rows);

    private static bool IsRefusal(Exception e)
        => e is not (OperationCanceledException or LeaseLostException or CoordinationException { IsTransient: true })
            && !RedisFailure.IsOutage(e);

    /// <summary>Returns true if each of the rows would fail in the same way on its own.</summary>
    private static bool AppliesToAll(Exception refusal, ParsedRow[] rows) => refusal.GetBaseException() switch
    {
        RedisServerException { Kind: RedisErrorKind.NoPermission or RedisErrorKind.WrongType } => true,
        PartitionException => rows.All(row => row.Layout == rows[0].Layout),
        _ => rows.Length == 1,
    };

    private async Task RunAsync(IEnumerable<OutboxEvent> rows)
    {
        List<ParsedRow> parsed = [];
        foreach (var row in rows)
        {
            try
            {
                var content = StoredChange.Parse(row.Content);
                parsed.Add(new ParsedRow(row, content.ToChange(stream), outbox.LayoutOf(content), content));
            }
            catch (Exception e)
            {
                Fail(row, e);
            }
        }

        // Events and timers use different Redis keys, so Redis may refuse only one of the two kinds.
        foreach (var kind in parsed.GroupBy(row => row.Change is Change.Append))
        {
            await PublishAsync(kind).ConfigureAwait(false);
        }
    }

    /// <summary>Publishes rows together. If Redis refuses them, splits them in half repeatedly to find the rows at fault.</summary>
    private async Task PublishAsync(IEnumerable<ParsedRow> candidates)
    {
        var rows = candidates.Where(row => !IsBlocked(row.Stored)).ToArray();
        if (rows.Length == 0)
        {
            return;
        }

        var refusal = await CommitWhenAvailableAsync(rows).ConfigureAwait(false);
        if (refusal is null)
        {
            Published.AddRange(rows.Select(row => row.Stored));
        }
        else if (AppliesToAll(refusal, rows))
        {
            Array.ForEach(rows, row => Fail(row.Stored, refusal));
        }
        else
        {
            var half = rows.Length / 2;
            await PublishAsync(rows[..half]).ConfigureAwait(false);
            await PublishAsync(rows[half..]).ConfigureAwait(false);
        }
    }

    private bool IsBlocked(OutboxEvent row)
        => row.KeyHash is { } key && _firstFailures.TryGetValue(key, out var failed) && failed < row.Id;

    private void Fail(OutboxEvent row, Exception failure)
    {
        if (IsBlocked(row))
        {
            return;
        }

        _failures[row] = failure;
        if (row.KeyHash is { } key)
        {
            _firstFailures[key] = row.Id;
        }
    }

    /// <summary>Returns null if Redis has stored the rows; otherwise, the reason why it refuses them.</summary>
    private async Task<Exception?> CommitWhenAvailableAsync(ParsedRow[] rows)
    {
        for (var pauseSeconds = 1; ; pauseSeconds = Math.Min(pauseSeconds * 2, MaxPauseSeconds))
        {
            try
            {
                Noted = await outbox.Store.RunAsync(tx => WriteAsync(tx, rows), null, stopping).ConfigureAwait(false);
                return null;
            }
            catch (Exception e) when (IsRefusal(e))
            {
                return e;
            }
            catch (Exception e)
            {
                stopping.ThrowIfCancellationRequested();
                outbox.LogFailure(LogLevel.Warning, e, "cannot write to Redis");
                await Task.Delay(TimeSpan.FromSeconds(pauseSeconds), TimeProvider.System, stopping).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Publishes the rows that Redis has not noted yet, and returns the new note.</summary>
    private async Task<HashSet<RelayedRow>> WriteAsync(Transaction transaction, ParsedRow[] rows)
    {
        var key = StreamKeys.RelayedRowsOf(stream, outbox.Name);
        transaction.Use(stream);
        transaction.Prefetch(key);

        // Otherwise, a relay that was suspended could repeat rows that its successor has already deleted.
        await transaction.FenceAsync(lease).ConfigureAwait(false);

        var noted = RelayedRow.ParseAll(await transaction.ReadAsync(key).ConfigureAwait(false));
        noted.ExceptWith(_deleted);
        foreach (var row in rows)
        {
            if (!noted.Add(RelayedRow.Of(row.Stored)))
            {
                continue;
            }

            transaction.Add(row.Change, row.Layout);
            row.Content.Publisher?.UseNameIn(transaction, row.Layout);
            if (row.Content.Cancellation is { } flag)
            {
                SagaStore.SetCancellation(transaction, flag.Key, flag.Value);
            }
        }

        // The note must not make a full Redis refuse the cancellation of timers, which frees memory.
        transaction.Commit.MayExceedMemory = transaction.Commit.Changes.TrueForAll(change => change is Change.Unschedule);
        transaction.Write(key, RelayedRow.ToBytes(noted));
        return noted;
    }

    private sealed record ParsedRow(OutboxEvent Stored, Change Change, PartitionLayout Layout, StoredChange Content);
}
