using System.Diagnostics.CodeAnalysis;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Manages the pending entries of a group, which were delivered but not acknowledged yet.</summary>
/// <remarks>
/// This class claims the entries of crashed instances. It also resets the idle time of this instance's own entries, so that others do not
/// claim them. When the consumer stops, it releases the entries that were not started.
/// </remarks>
[SuppressMessage("Design", "CA1001:Types that own disposable fields should be disposable",
    Justification = "A semaphore whose AvailableWaitHandle is never used has nothing to dispose.")]
internal sealed class PendingEntries(GroupContext group, InFlightEntries inFlight, Dispatcher dispatcher)
{
    private const int ClaimBatch = 100;
    private const int RefreshBatch = 500;

    private static readonly RedisScript s_reclaim = RedisScript.Load<PendingEntries>("reclaim");
    private static readonly RedisScript s_claim = RedisScript.Load<PendingEntries>("claim");
    private static readonly RedisScript s_list = RedisScript.Load<PendingEntries>("list-pending", repeatable: true);
    private static readonly RedisScript s_forgetConsumers = RedisScript.Load<PendingEntries>("forget-consumers", repeatable: true);
    private static readonly RedisScript s_refresh = RedisScript.Load<PendingEntries>("refresh", repeatable: true);
    private static readonly RedisScript s_releaseUnstarted = RedisScript.Load<PendingEntries>("release-unstarted");

    private readonly SemaphoreSlim _claiming = new(1);
    private string _cursor = "0-0";

    private TimeSpan IdleWhenDue => group.Options.MinIdle - group.Precedence;

    /// <summary>
    /// Claims unfinished entries that Redis assigned to this consumer name before a restart or reconnect. In a partition, it also claims
    /// the entries of all other consumers, because only one instance reads the partition.
    /// </summary>
    /// <returns>The id of the last of these entries; 0-0 if there are none.</returns>
    public async Task<string> ResumeAsync(CancellationToken stopping)
    {
        await LearnSizeAsync(stopping).ConfigureAwait(false);
        var last = "0-0";
        while (await ListAsync(last, inFlight.CountToRead(ClaimBatch), stopping).ConfigureAwait(false) is [_, ..] ids)
        {
            // Claiming an entry that is in flight would count as another delivery.
            await ClaimAsync(s_claim, () => [group.Name, group.Consumer, group.Fence is not null, .. inFlight.Except(ids)],
                stopping).ConfigureAwait(false);
            last = ids[^1];
        }
        return last;
    }

    /// <summary>Claims the entries of crashed instances, and removes the names of consumers that stopped long ago.</summary>
    /// <remarks>
    /// XAUTOCLAIM examines only ten times COUNT entries per call. The next call therefore continues at the cursor. If it started at 0-0
    /// again, a long list of busy entries would hide the idle entries behind them.
    /// </remarks>
    public async Task ReclaimAsync(CancellationToken stopping)
    {
        await LearnSizeAsync(stopping).ConfigureAwait(false);
        do
        {
            var reply = await ClaimAsync(s_reclaim,
                () => [group.Name, group.Consumer, (long)group.Options.MinIdle.TotalMilliseconds, _cursor,
                    inFlight.CountToRead(ClaimBatch)], stopping).ConfigureAwait(false);
            _cursor = (string)reply[0]!;
        }
        while (_cursor != "0-0" && !stopping.IsCancellationRequested);
        await group.EvaluateAsync(s_forgetConsumers, [group.Stream],
            [group.Name, group.Consumer, (long)group.Options.ForgetConsumersAfter.TotalMilliseconds], stopping)
                .ConfigureAwait(false);
    }

    /// <summary>Resets the idle time in Redis for all entries in flight, except those that were refreshed recently.</summary>
    public async Task RefreshAsync(CancellationToken cancellationToken)
    {
        foreach (var batch in inFlight.Snapshot().Where(IsStale).Chunk(RefreshBatch))
        {
            var now = group.Clock.GetTimestamp();
            var idle = Array.ConvertAll(batch, entry => Idle(entry, now));
            await group.EvaluateAsync(s_refresh, [group.Stream],
                [group.Name, group.Consumer,
                    .. batch.Zip(idle).SelectMany(e => new RedisValue[] { e.First.Id, (long)e.Second.TotalMilliseconds })],
                cancellationToken).ConfigureAwait(false);
            for (var i = 0; i < batch.Length; i++)
            {
                batch[i].TouchedAt = now - (long)(idle[i].TotalSeconds * group.Clock.TimestampFrequency);
            }
        }
    }

    /// <summary>
    /// Releases the entries that this instance has not started, so that others can claim them immediately. This delivery is not counted.
    /// </summary>
    /// <param name="lastId">
    /// The id of the last new entry that has arrived. Redis may have assigned later ones while the reader was closing its connection.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task ReleaseUnstartedAsync(string lastId, CancellationToken cancellationToken)
    {
        var unseen = group.Fence is null ? await ListAsync(lastId, group.Options.BatchSize, cancellationToken).ConfigureAwait(false) : [];
        var ids = inFlight.Snapshot().Where(e => !e.HasStarted).Select(e => (RedisValue)e.Id).Concat(inFlight.Except(unseen));
        foreach (var batch in ids.Chunk(RefreshBatch))
        {
            await group.EvaluateAsync(s_releaseUnstarted, [group.Stream],
                [group.Name, group.Consumer, (long)group.Options.MinIdle.TotalMilliseconds, .. batch], cancellationToken)
                    .ConfigureAwait(false);
        }
    }

    /// <summary>Asks Redis how large the entries of the stream can be.</summary>
    private async Task LearnSizeAsync(CancellationToken cancellationToken)
    {
        var key = StreamKeys.LargestOf(group.Stream);
        inFlight.Expect((long)(await group.Deployment.RunAsync(
            key, database => database.SortedSetScoreAsync(key, "bytes", CommandFlags.DemandMaster), repeatable: true, cancellationToken)
                .ConfigureAwait(false) ?? 0));
    }

    /// <summary>Returns the ids of this consumer's pending entries or, in a partition, of all pending entries.</summary>
    private async Task<string[]> ListAsync(string after, int count, CancellationToken cancellationToken)
        => (string[])(await group.EvaluateAsync(s_list, [group.Stream],
            group.Fence is null ? [group.Name, after, count, group.Consumer] : [group.Name, after, count],
            cancellationToken).ConfigureAwait(false))!;

    /// <summary>Runs <c>claim.lua</c> or <c>reclaim.lua</c>, dispatches the claimed entries, and returns the reply.</summary>
    private async Task<RedisResult> ClaimAsync(RedisScript script, Func<RedisValue[]> arguments, CancellationToken stopping)
    {
        RedisResult reply;
        List<InFlightEntry> claimed;
        await inFlight.WaitForRoomAsync(stopping).ConfigureAwait(false);
        // Only one claim runs at a time. Otherwise, two calls could claim the same entry before it is registered as in flight.
        await _claiming.WaitAsync(stopping).ConfigureAwait(false);
        try
        {
            // Do not cancel this call when the consumer stops. Redis could still assign entries to this instance, which would never handle
            // them.
            reply = await group.EvaluateAsync(script, [group.Stream], arguments(), CancellationToken.None).ConfigureAwait(false);
            group.ReportDeleted((string[])reply[2]!);
            claimed = inFlight.Add(StreamEntryReply.ParseAll(reply[1], (long[])reply[3]!));
            StreamMetrics.Reclaimed.Add(claimed.Count, group.Tags);
        }
        finally
        {
            _claiming.Release();
        }
        await dispatcher.AddAsync(claimed, stopping).ConfigureAwait(false);
        return reply;
    }

    /// <summary>
    /// Returns whether the idle time of an entry must be reset. <see cref="RefreshAsync"/> runs every third of MinIdle and resets idle
    /// times above a sixth, so that one run can fail.
    /// </summary>
    private bool IsStale(InFlightEntry entry)
        => group.Clock.GetElapsedTime(entry.TouchedAt) >= group.Options.MinIdle / 6
           && (group.IsOrdered || !entry.IsScheduled || group.Clock.GetElapsedTime(entry.TouchedAt, entry.RetryAt) > IdleWhenDue);

    /// <summary>
    /// Returns the idle time to set in Redis. The value is zero while this instance works on the entry, or if entries are ordered. If the
    /// entry is waiting for its retry, other instances can claim it shortly after the retry is due.
    /// </summary>
    private TimeSpan Idle(InFlightEntry entry, long now)
    {
        if (group.IsOrdered || !entry.IsScheduled)
        {
            return TimeSpan.Zero;
        }
        var idle = IdleWhenDue - group.Clock.GetElapsedTime(now, entry.RetryAt);
        return idle < TimeSpan.Zero ? TimeSpan.Zero : idle > group.Options.MinIdle ? group.Options.MinIdle : idle;
    }
}
