using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Acknowledges handled entries in batches. While Redis processes one batch, the next one is collected.</summary>
/// <remarks>An entry stays in flight until it is acknowledged, so that no other instance claims it in the meantime.</remarks>
internal sealed class Acknowledger(GroupContext group, InFlightEntries inFlight)
{
    private const string Work = "acknowledge";

    // Each entry takes two script arguments, and some managed Redis services allow only 3,999.
    private const int MaxBatch = 1000;

    private static readonly TimeSpan s_retryPause = TimeSpan.FromMilliseconds(100);
    private static readonly RedisScript s_acknowledge = RedisScript.Load<Acknowledger>("acknowledge", repeatable: true);
    private static readonly RedisScript s_verify = RedisScript.Load<Acknowledger>("verify-entries", repeatable: true);

    private static readonly RedisScript s_acknowledgeAndDelete
        = RedisScript.Load<Acknowledger>("acknowledge-and-delete", repeatable: true);

    private readonly Channel<InFlightEntry> _queue = Channel.CreateBounded<InFlightEntry>(
        new BoundedChannelOptions(Math.Max(MaxBatch, 4 * group.Options.BatchSize)) { SingleReader = true });

    /// <summary>Adds a handled entry. If Redis is too slow and the queue is full, waits until there is room.</summary>
    public ValueTask AddAsync(InFlightEntry entry)
    {
        if (entry.State != EntryState.Lost)
        {
            entry.State = EntryState.Handled;
        }

        entry.Unload();
        return _queue.Writer.WriteAsync(entry);
    }

    /// <summary>Marks the queue as complete. No more entries can be added.</summary>
    public void Complete() => _queue.Writer.TryComplete();

    /// <summary>Acknowledges entries until the queue is complete and empty, or until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken closed)
    {
        var batch = new List<InFlightEntry>(MaxBatch);
        try
        {
            while (await _queue.Reader.WaitToReadAsync(closed).ConfigureAwait(false))
            {
                while (batch.Count < MaxBatch && _queue.Reader.TryRead(out var entry))
                {
                    batch.Add(entry);
                }

                await FinishAsync(batch, closed).ConfigureAwait(false);
                batch.Clear();
            }
        }
        catch (Exception e) when (closed.IsCancellationRequested)
        {
            group.Logger.LogWarning(
                e,
                "Group {Group} of {Stream} stopped before Redis had confirmed its last acknowledgements. "
                + "These entries may be redelivered.",
                group.Options.Group, group.Stream);
        }
    }

    private async Task FinishAsync(List<InFlightEntry> batch, CancellationToken closed)
    {
        while (!await TryAcknowledgeAsync(batch, closed).ConfigureAwait(false))
        {
            await Task.Delay(s_retryPause, group.Clock, closed).ConfigureAwait(false);
        }

        inFlight.Remove(batch);
        for (var i = 0; i < batch.Count; i++)
        {
            group.Signal(ConsumerSignal.Acknowledged);
        }
    }

    private async Task<bool> TryAcknowledgeAsync(List<InFlightEntry> batch, CancellationToken closed)
    {
        DedicatedConnection? commands = null;
        try
        {
            commands = await group.CommandsAsync(closed).ConfigureAwait(false);
            await VerifyAsync(batch, commands, closed).ConfigureAwait(false);

            // A producer can append a lost event again, and it can get the same entry id. No handler has seen that
            // entry, so it must stay pending until it is claimed.
            var verified = batch.FindAll(entry => entry.State != EntryState.Lost && entry.VerifiedBy == commands);
            if (verified.Count > 0)
            {
                await AcknowledgeAsync(verified, commands).WaitAsync(closed).ConfigureAwait(false);
            }

            group.Clear(Work);
            return true;
        }
        catch (LeaseLostException)
        {
            group.Logger.LogWarning(
                "Group {Group} of {Stream} has handled {Count} entries that another instance has taken over. "
                + "They may be handled again.",
                group.Options.Group, group.Stream, batch.Count);
            return true;
        }
        catch (Exception e) when (!closed.IsCancellationRequested)
        {
            group.Primary.ReportFailure(e);
            group.Report(Work, e);
            await GroupConnections.DiscardAsync(commands, e).ConfigureAwait(false);
            return false;
        }
    }

    /// <summary>
    /// Acknowledges entries, and sets their <see cref="Marks"/> to expire after the deduplication period.
    /// </summary>
    private Task AcknowledgeAsync(List<InFlightEntry> entries, DedicatedConnection commands)
    {
        List<RedisValue> ids = [];
        List<MarkKeys> marks = [];
        foreach (var entry in entries)
        {
            ids.Add(entry.Id);
            if (entry.Marks is not null)
            {
                marks.Add(entry.Marks);
            }
        }

        var mayHaveAttempts = entries.Exists(entry => entry.FirstRead is null);
        var needsScript = mayHaveAttempts || group.Fence is not null || group.Options.DeleteHandled;
        if (marks.Count == 0 && !needsScript)
        {
            return commands.Database.StreamAcknowledgeAsync(group.Stream, group.Name, [.. ids]);
        }

        List<RedisKey> keys = [.. group.Keys];
        if (marks.Count > 0)
        {
            keys.Add(marks[0].UnfinishedKey);
            keys.AddRange(marks.Select(mark => (RedisKey)mark.HomeKey));
        }

        var script = group.Options.DeleteHandled ? s_acknowledgeAndDelete : s_acknowledge;
        var period = (long)group.Options.DeduplicationPeriod.TotalMilliseconds;
        return group.EvaluateAsync(commands, script, [.. keys], [group.Name, .. ids, period]);
    }

    /// <summary>Verifies entries before they are acknowledged, unless they were read through this connection.</summary>
    /// <remarks>
    /// After a failover, an entry can be missing on the new primary, and its id can belong to another event. Without
    /// this check, that event would be acknowledged although it was never handled. Claimed entries are checked too,
    /// because they come through the shared connection.
    /// </remarks>
    private async Task VerifyAsync(List<InFlightEntry> batch, DedicatedConnection commands, CancellationToken closed)
    {
        var unverified = batch.FindAll(entry => entry.VerifiedBy != commands);
        if (unverified.Count == 0)
        {
            return;
        }

        List<RedisValue> arguments = [group.Name];
        foreach (var entry in unverified)
        {
            arguments.Add(entry.Id);
            arguments.Add(entry.EventIdIn(group.Stream));
        }

        var verifying = group.EvaluateAsync(commands, s_verify, group.Keys, [.. arguments]);
        var results = (long[])(await verifying.WaitAsync(closed).ConfigureAwait(false))!;

        List<string> lost = [];
        foreach (var (entry, result) in unverified.Zip(results))
        {
            if (result == 1)
            {
                entry.VerifiedBy = commands;
            }
            else if (result == 0 || !group.Options.DeleteHandled)
            {
                // With DeleteHandled, an entry is also missing if the reply to its acknowledgement was lost.
                lost.Add(entry.Id);
            }
        }

        ReportLost(lost);
    }

    private void ReportLost(List<string> ids)
    {
        if (ids.Count == 0)
        {
            return;
        }

        StreamMetrics.LostInFailover.Add(ids.Count, group.Tags);
        group.Logger.LogWarning(
            "{Count} entries that group {Group} has handled are missing from {Stream} on this primary. "
            + "They were trimmed, or lost in a failover: {EntryIds}",
            ids.Count, group.Options.Group, group.Stream, string.Join(' ', ids));
    }
}
