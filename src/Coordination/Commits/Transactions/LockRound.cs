using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>Locks that several calls of one process use in turn. The last call to leave releases them.</summary>
/// <remarks>
/// Each call sees the writes of the earlier ones without waiting for their commits. A hot record thus needs no round trip for each call.
/// The calls run one at a time. Only the running call may commit, or let the next call join.
/// </remarks>
/// <param name="storage">The storage.</param>
/// <param name="durability">The durability of all commits of the round.</param>
/// <param name="lastTicket">
/// The highest ticket (a call's number in order of arrival) when the round was created. Calls up to this ticket may join without a time
/// limit, because they arrived before anyone who waits behind this round in Redis.
/// </param>
internal sealed class LockRound(IStorage storage, Durability? durability, long lastTicket)
{
    // Newer calls may join only for this long after the first commit, so that they cannot starve other processes.
    private static readonly TimeSpan s_admissionPeriod = TimeSpan.FromMilliseconds(25);

    private readonly HashSet<string> _writtenKeys = new(StringComparer.Ordinal);
    private long? _firstCommitAt;
    private int _users = 1;
    private volatile bool _isClosed;

    public List<ILease> Leases { get; } = [];

    public ReadCache Cache { get; } = new(key => storage.ReadAsync(key, CancellationToken.None));

    private bool IsOver => _firstCommitAt is { } start && Stopwatch.GetElapsedTime(start) > s_admissionPeriod;

    /// <summary>Returns the latest value of a key, committed or not; null if it is unknown or the round has ended.</summary>
    public Task<StoredValue>? Peek(string key)
    {
        if (_isClosed || Volatile.Read(ref _users) <= 0)
        {
            return null;
        }

        var value = Cache.Find(key);
        return value is { IsCompletedSuccessfully: true } ? value : null;
    }

    public bool Holds(string name) => Leases.Exists(lease => lease.Resource == name);

    /// <summary>Returns whether an earlier call of this round has written a key.</summary>
    public bool HasWritten(string key) => _writtenKeys.Contains(key);

    /// <summary>Admits no further calls, because the cache may contain writes that were not committed.</summary>
    public void Close() => _isClosed = true;

    /// <summary>Adds a call, if the round is open and has all its locks. The call must later call <see cref="LeaveAsync"/>.</summary>
    public bool TryAdmit(long ticket, IReadOnlyList<string> locks, Durability? callDurability)
    {
        if (ticket > lastTicket && IsOver)
        {
            return false;
        }

        // Commits with another durability travel separately, so they could overtake those whose writes they have read.
        if (_isClosed || callDurability != durability || !locks.All(Holds))
        {
            return false;
        }

        for (var users = Volatile.Read(ref _users); users > 0; users = Volatile.Read(ref _users))
        {
            if (Interlocked.CompareExchange(ref _users, users + 1, users) == users)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Starts a commit, and shows its writes to the later calls.</summary>
    public Task<CommitOutcome> CommitAsync(Commit commit)
    {
        _firstCommitAt ??= Stopwatch.GetTimestamp();
        var outcome = storage.CommitAsync(commit);
        foreach (var (key, write) in commit.Writes)
        {
            Cache.Set(key, write.Stored);
            _writtenKeys.Add(key);
        }

        return outcome;
    }

    public Task LeaveAsync()
    {
        if (Interlocked.Decrement(ref _users) > 0)
        {
            return Task.CompletedTask;
        }

        return Task.WhenAll(Leases.Select(lease => lease.DisposeAsync().AsTask()));
    }
}
