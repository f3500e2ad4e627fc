using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Manages the pending entries of a group, which were delivered but not acknowledged yet.</summary>
/// <remarks>
/// This class claims the entries of crashed instances. It also resets the idle time of this instance's own entries, so
/// that others do not claim them. When the consumer stops, it releases the entries that were not started.
/// </remarks>
[SuppressMessage("Design", "CA1001", Justification = "A semaphore without a wait handle has nothing to dispose.")]
internal sealed class PendingEntries(GroupContext group, InFlightEntries inFlight, Dispatcher dispatcher)
{
    // The consumer to which entries are assigned while they wait in the queues of fairness keys; see key-queues.lua.
    private const string Backlog = "(backlog)";

    private const int ClaimBatch = 100;
    private const int RefreshBatch = 500;

    private static readonly RedisScript s_reclaim = RedisScript.Load<PendingEntries>("reclaim");
    private static readonly RedisScript s_claim = RedisScript.Load<PendingEntries>("claim");
    private static readonly RedisScript s_list = RedisScript.Load<PendingEntries>("list-pending", repeatable: true);
    private static readonly RedisScript s_forget
        = RedisScript.Load<PendingEntries>("forget-consumers", repeatable: true);
    private static readonly RedisScript s_refresh = RedisScript.Load<PendingEntries>("refresh", repeatable: true);
    private static readonly RedisScript s_deleteQueues
        = RedisScript.Load<PendingEntries>("delete-queues", repeatable: true);

    private readonly SemaphoreSlim _claiming = new(1);
    private string _cursor = "0-0";
    private volatile bool _hasResumed;

    private TimeSpan IdleWhenDue => group.Options.MinIdle - group.Precedence;

    /// <summary>Claims the entries that Redis assigned to this consumer name before a restart or reconnect.</summary>
    /// <remarks>In a partition, it also claims the entries of all other consumers, because only one instance reads it.</remarks>
    /// <returns>The id of the last of these entries; 0-0 if there are none.</returns>
    public async Task<string> ResumeAsync(CancellationToken stopping)
    {
        await LearnSizeAsync(stopping).ConfigureAwait(false);
        if (group.Fence is null)
        {
            // If the fairness key was removed, newer entries must not overtake those that were waiting in its queues.
            await ClaimAllAsync(Backlog, stopping).ConfigureAwait(false);
        }

        var owner = group.Fence is null ? group.Consumer : null;
        var last = await ClaimAllAsync(owner, stopping).ConfigureAwait(false);
        await DeleteQueuesAsync(stopping).ConfigureAwait(false);
        _hasResumed = true;
        return last;
    }

    /// <summary>Claims the entries of crashed instances, and removes the names of consumers that stopped long ago.</summary>
    /// <remarks>
    /// XAUTOCLAIM examines only ten times COUNT entries per call. The next call therefore continues at the cursor. If
    /// it started at 0-0 again, a long list of busy entries would hide the idle entries behind them.
    /// </remarks>
    public async Task ReclaimAsync(CancellationToken stopping)
    {
        if (!_hasResumed)
        {
            // Two loops would dispatch a long backlog out of order.
            return;
        }

        await LearnSizeAsync(stopping).ConfigureAwait(false);
        var minIdle = (long)group.Options.MinIdle.TotalMilliseconds;
        do
        {
            var reply = await ClaimAsync(
                s_reclaim, () => [minIdle, _cursor, inFlight.CountToRead(ClaimBatch)], stopping).ConfigureAwait(false);
            _cursor = (string)reply[0]!;
        }
        while (_cursor != "0-0" && !stopping.IsCancellationRequested);

        await ForgetConsumersAsync(stopping).ConfigureAwait(false);
    }

    /// <summary>Removes the names of consumers that stopped long ago.</summary>
    public async Task ForgetConsumersAsync(CancellationToken stopping)
    {
        var idle = (long)group.Options.ForgetConsumersAfter.TotalMilliseconds;
        await group.EvaluateAsync(s_forget, [group.Stream], [group.Name, group.Consumer, idle], stopping)
            .ConfigureAwait(false);
    }

    /// <summary>Resets the idle time in Redis for all entries in flight, except those refreshed recently.</summary>
    public async Task RefreshAsync(CancellationToken cancellationToken)
    {
        foreach (var batch in inFlight.Snapshot().Where(IsStale).Chunk(RefreshBatch))
        {
            await RefreshBatchAsync(batch, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Releases the entries that this instance has not started, so that others can claim them at once.</summary>
    /// <param name="lastId">The id of the last new entry. Redis may have assigned later ones while the reader stopped.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task ReleaseUnstartedAsync(string lastId, CancellationToken cancellationToken)
    {
        string[] unseen = [];
        if (group.Fence is null)
        {
            unseen = await ListAsync(group.Consumer, lastId, group.Options.BatchSize, cancellationToken)
                .ConfigureAwait(false);
        }

        var queued = inFlight.Snapshot().Where(entry => entry.State == EntryState.Queued);
        RedisValue[] ids = [.. queued.Select(entry => entry.Id), .. inFlight.Except(unseen)];
        var store = new AttemptStore(group);
        foreach (var batch in ids.Chunk(RefreshBatch))
        {
            await store.ReleaseAsync(batch, group.Options.MinIdle, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Asks Redis how large the entries of the stream can be.</summary>
    public async Task LearnSizeAsync(CancellationToken cancellationToken)
    {
        var key = StreamKeys.LargestOf(group.Stream);
        var largest = await group.Deployment.RunAsync(
            key,
            database => database.SortedSetScoreAsync(key, "bytes", CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        inFlight.Expect((long)(largest ?? 0));
    }

    private async Task RefreshBatchAsync(InFlightEntry[] batch, CancellationToken cancellationToken)
    {
        var now = group.Clock.GetTimestamp();
        var idleTimes = Array.ConvertAll(batch, entry => IdleTimeOf(entry, now));
        List<RedisValue> arguments = [group.Name, group.Consumer];
        foreach (var (entry, idle) in batch.Zip(idleTimes))
        {
            arguments.Add(entry.Id);
            arguments.Add((long)idle.TotalMilliseconds);
        }

        await group.EvaluateAsync(s_refresh, [group.Stream], [.. arguments], cancellationToken).ConfigureAwait(false);

        foreach (var (entry, idle) in batch.Zip(idleTimes))
        {
            entry.TouchedAt = now - (long)(idle.TotalSeconds * group.Clock.TimestampFrequency);
        }
    }

    /// <summary>Claims the entries of a consumer or, if it is null, of all consumers. Returns the last id.</summary>
    private async Task<string> ClaimAllAsync(string? owner, CancellationToken stopping)
    {
        var last = "0-0";
        while (true)
        {
            var ids = await ListAsync(owner, last, inFlight.CountToRead(ClaimBatch), stopping).ConfigureAwait(false);
            if (ids.Length == 0)
            {
                return last;
            }

            // Claiming an entry that is in flight would count as another delivery.
            await ClaimAsync(s_claim, () => [owner is null, .. inFlight.Except(ids)], stopping).ConfigureAwait(false);
            last = ids[^1];
        }
    }

    private async Task DeleteQueuesAsync(CancellationToken stopping)
    {
        var fairInstances = StreamKeys.FairInstancesOf(group.Stream, group.Options.Group);
        var queues = StreamKeys.DataOf(group.Stream, group.Name)[1..];
        RedisKey[] keys = [group.Stream, fairInstances, .. queues];
        if ((bool)await group.EvaluateAsync(s_deleteQueues, keys, [group.Name], stopping).ConfigureAwait(false))
        {
            group.Logger.LogWarning(
                "Group {Group} of {Stream} has no FairnessKey in this instance. "
                + "The instance has taken over the backlogs of all keys, and ignores their pauses and limits.",
                group.Options.Group, group.Stream);
        }
    }

    /// <summary>Returns the ids of a consumer's pending entries or, if it is null, of all pending entries.</summary>
    private async Task<string[]> ListAsync(string? owner, string after, int count, CancellationToken cancellationToken)
    {
        List<RedisValue> arguments = [group.Name, after, count];
        if (owner is not null)
        {
            arguments.Add(owner);
        }

        var ids = await group.EvaluateAsync(s_list, [group.Stream], [.. arguments], cancellationToken)
            .ConfigureAwait(false);
        return (string[])ids!;
    }

    /// <summary>Runs <c>claim.lua</c> or <c>reclaim.lua</c>, dispatches the claimed entries, and returns the reply.</summary>
    private async Task<RedisResult> ClaimAsync(
        RedisScript script,
        Func<RedisValue[]> arguments,
        CancellationToken stopping)
    {
        RedisResult reply;
        List<InFlightEntry> claimed;
        await inFlight.WaitForRoomAsync(stopping).ConfigureAwait(false);

        // Otherwise, two calls could claim the same entry before it is registered as in flight.
        await _claiming.WaitAsync(stopping).ConfigureAwait(false);
        try
        {
            // A shutdown does not cancel this call. Redis could still deliver entries, and they would stay pending.
            reply = await group.EvaluateAsync(
                script, group.Keys, [group.Name, group.Consumer, .. arguments()], CancellationToken.None)
                .ConfigureAwait(false);
            group.ReportDeleted((string[])reply[2]!);
            claimed = inFlight.Add(StreamEntryReply.ParseAll(reply[1]));
            StreamMetrics.Reclaimed.Add(claimed.Count, group.Tags);
        }
        finally
        {
            _claiming.Release();
        }

        await dispatcher.AddAsync(claimed, stopping).ConfigureAwait(false);
        return reply;
    }

    /// <summary>Returns whether another instance may retry an entry, shortly after its retry is due.</summary>
    private bool MayRetryElsewhere(InFlightEntry entry)
    {
        return !group.IsOrdered && entry.State == EntryState.WaitingForRetry;
    }

    /// <summary>Returns whether the idle time of an entry must be reset.</summary>
    private bool IsStale(InFlightEntry entry)
    {
        // RefreshAsync runs every third of MinIdle and resets idle times above a sixth, so that one run can fail.
        if (group.Clock.GetElapsedTime(entry.TouchedAt) < group.Options.MinIdle / 6)
        {
            return false;
        }

        if (!MayRetryElsewhere(entry))
        {
            return true;
        }

        return group.Clock.GetElapsedTime(entry.TouchedAt, entry.RetryAt) > IdleWhenDue;
    }

    /// <summary>Returns the idle time to set in Redis.</summary>
    private TimeSpan IdleTimeOf(InFlightEntry entry, long now)
    {
        if (!MayRetryElsewhere(entry))
        {
            return TimeSpan.Zero;
        }

        var idle = IdleWhenDue - group.Clock.GetElapsedTime(now, entry.RetryAt);
        return TimeSpan.FromTicks(Math.Clamp(idle.Ticks, 0, group.Options.MinIdle.Ticks));
    }
}
