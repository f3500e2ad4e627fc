using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Commits the transactions of one process. Safe for concurrent use.</summary>
/// <remarks>
/// <para>
/// Calls that begin with the same record, or have the same locks, wait in one line. All calls that arrive during a commit share the next
/// one. Without this, they would keep invalidating each other's reads.
/// </para>
/// <para>
/// A commit first tries without the records' locks (Kung and Robinson, "On optimistic methods for concurrency control"). After a conflict,
/// it waits for the fair locks of those records, and after another, for the locks of all its records. No other process can then overtake
/// it.
/// </para>
/// </remarks>
internal sealed class TransactionQueue(IStorage storage, ILeaseProvider leases)
{
    private const int MaxCallsPerCommit = 64;

    // A crashed process blocks its records for this time. A short time is safe, because the commit checks the locks.
    private static readonly TimeSpan s_lockTtl = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();
    private readonly Dictionary<(string Lock, Durability? Durability), Queue<TransactionCall>> _lines = [];

    /// <summary>Adds a call to the line of a lock; null for a call that needs no line, because it reads nothing.</summary>
    public void Add(TransactionCall call, string? lockName)
    {
        if (lockName is null)
        {
            _ = call.InContextAsync(() => CommitAsync([call]));
            return;
        }
        Queue<TransactionCall>? waiting;
        lock (_lock)
        {
            if (_lines.TryGetValue((lockName, call.Durability), out waiting))
            {
                call.BeginWait(lockName, isCounted: true);
                waiting.Enqueue(call);
                return;
            }
            _lines[(lockName, call.Durability)] = waiting = new(0);
        }
        _ = ServeAsync((lockName, call.Durability), waiting, [call]);
    }

    private async Task ServeAsync((string, Durability?) line, Queue<TransactionCall> waiting, List<TransactionCall> calls)
    {
        while (calls.Count > 0)
        {
            await calls[0].InContextAsync(() => CommitAsync(calls, waiting)).ConfigureAwait(false);
            calls = [];
            lock (_lock)
            {
                Admit(waiting, calls);
                if (calls.Count == 0)
                {
                    _lines.Remove(line);
                }
            }
        }
    }

    /// <summary>Moves waiting calls into <paramref name="calls"/>, up to the maximum number of calls per commit.</summary>
    private void Admit(Queue<TransactionCall> waiting, List<TransactionCall> calls)
    {
        lock (_lock)
        {
            while (calls.Count < MaxCallsPerCommit && waiting.TryDequeue(out var next))
            {
                if (!next.HasEnded)
                {
                    calls.Add(next);
                }
            }
        }
    }

    /// <summary>Runs the calls until each has committed or failed. Never throws.</summary>
    /// <param name="calls">The calls.</param>
    /// <param name="waiting">The queue of later calls. The first time this commit acquires locks, it adds as many of them as fit.</param>
    private async Task CommitAsync(List<TransactionCall> calls, Queue<TransactionCall>? waiting = null)
    {
        HashSet<string> locks = [.. calls[0].Locks];
        for (var conflicts = 0; calls.Count > 0; conflicts++)
        {
            var commit = new Commit(storage, calls[0].Durability);
            List<TransactionCall> committing = [];
            try
            {
                var held = locks.Count == 0 ? null : await AcquireAsync(calls, locks).ConfigureAwait(false);
                if (held is not null && waiting is not null)
                {
                    // Only once, because new calls may bring new conflicts, which would delay the earlier calls again and again.
                    Admit(waiting, calls);
                    waiting = null;
                }
                var outcome = await TryCommitAsync(calls, held, commit, committing).ConfigureAwait(false);
                if (outcome.IsApplied)
                {
                    committing.ForEach(static call => call.Complete());
                    return;
                }
                locks.UnionWith(commit.Records.Where(key => conflicts > 0 || outcome.Conflicts.Contains(key)).Select(RecordType.LockOf));
                calls = committing.FindAll(call => call.TryRestart(outcome.LostLease));
            }
            catch (LeaseNotAcquiredException)
            {
                // The wait was as long as the longest timeout, so each call is about to end by itself.
                return;
            }
            catch (RedisServerException) when (committing.Count > 1)
            {
                // Nothing was written. Perhaps one call has caused the refusal, so each tries alone.
                foreach (var call in committing.FindAll(call => call.TryRestart(null)))
                {
                    await call.InContextAsync(() => CommitAsync([call])).ConfigureAwait(false);
                }
                return;
            }
            catch (Exception e)
            {
                calls.ForEach(call => call.End(e));
                return;
            }
        }
    }

    /// <summary>Runs each call once, commits them together, and releases the locks.</summary>
    private async Task<CommitOutcome> TryCommitAsync(
        List<TransactionCall> calls, LeaseSet? held, Commit commit, List<TransactionCall> committing)
    {
        try
        {
            commit.Leases.UnionWith(held ?? Enumerable.Empty<ILease>());
            calls.ForEach(call => call.Attach(commit));
            foreach (var call in calls)
            {
                if (await call.TakeTurnAsync(commit).ConfigureAwait(false))
                {
                    committing.Add(call);
                }
            }
            return committing.Count == 0 ? CommitOutcome.Applied : await storage.CommitAsync(commit).ConfigureAwait(false);
        }
        finally
        {
            if (held is not null)
            {
                await held.DisposeAsync().ConfigureAwait(false);
            }
        }
    }

    /// <summary>Acquires the locks once for all calls.</summary>
    private Task<LeaseSet> AcquireAsync(List<TransactionCall> calls, HashSet<string> locks)
    {
        var names = string.Join(' ', locks.Order(StringComparer.Ordinal));
        // The locks count the first call as their waiter.
        calls[0].EndWait();
        calls.ForEach(call => call.BeginWait(names, isCounted: call != calls[0]));
        var timeout = TimeSpan.FromTicks(Math.Max(0, calls.Max(call => call.TimeLeft.Ticks)));
        return leases.AcquireAsync(locks, new LeaseOptions
        {
            Ttl = s_lockTtl, WaitTimeout = timeout, OnlyFencedWrites = true, EvenIfFull = calls.Exists(static call => call.IsOfHandler),
        }).AsReadAsync();
    }
}
