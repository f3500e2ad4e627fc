using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>Locks that several calls of one instance use one after another. The last call to leave releases them.</summary>
/// <remarks>
/// Each call sees the writes of the earlier ones without waiting for their commits. A hot record thus needs no round trip for each call.
/// The calls run one at a time. Only the running call may commit, or let the next call join.
/// Calls join and leave under the lock of the queue.
/// </remarks>
/// <param name="storage">The storage.</param>
/// <param name="durability">The durability of all commits of the round.</param>
/// <param name="lastTicket">
/// The highest ticket (a call's number in order of arrival) when the round was created. Calls up to this ticket may join without a time
/// limit, because they arrived before anyone who waits behind this round in Redis.
/// </param>
internal sealed class LockRound(IStorage storage, Durability? durability, long lastTicket)
{
    // Newer calls may join only for this long after the first commit, so that they cannot starve other instances.
    private static readonly TimeSpan s_admissionPeriod = TimeSpan.FromMilliseconds(25);

    private readonly HashSet<Address> _writtenKeys = [];
    private long? _firstCommitAt;
    private int _users = 1;

    /// <summary>Gets or sets a value indicating whether no call may join, because a call has failed or all have left.</summary>
    public bool IsClosed { get; set; }

    public List<ILease> Leases { get; } = [];

    public ReadCache Cache { get; } = new(storage);

    private bool IsOver => _firstCommitAt is { } start && Stopwatch.GetElapsedTime(start) > s_admissionPeriod;

    public bool Holds(string name) => Leases.Exists(lease => lease.Resource == name);

    /// <summary>Returns whether an earlier call of this round has written a key.</summary>
    public bool HasWritten(Address address) => _writtenKeys.Contains(address);

    /// <summary>Adds a call, if the round is open and holds exactly the locks that the call needs.</summary>
    public bool TryAdmit(QueuedRun run)
    {
        if (run.Plan.Ticket > lastTicket && IsOver)
        {
            return false;
        }

        // Commits with another durability travel separately, so they could overtake those whose writes they have read.
        if (IsClosed || run.LastCommit.Durability != durability)
        {
            return false;
        }

        // A slow call must not keep a lock that it does not need.
        if (run.Plan.Locks.Length != Leases.Count || !run.Plan.Locks.All(Holds))
        {
            return false;
        }

        _users++;
        return true;
    }

    /// <summary>Removes a call. Returns true if it was the last one, which must release the locks.</summary>
    public bool Leave()
    {
        _users--;
        IsClosed |= _users == 0;
        return _users == 0;
    }

    /// <summary>Starts a commit, and shows its writes to the later calls.</summary>
    public Task<CommitOutcome> CommitAsync(Commit commit)
    {
        _firstCommitAt ??= Stopwatch.GetTimestamp();
        commit.Leases.AddRange(Leases);
        commit.FreeLocks.RemoveAll(Holds);
        var outcome = storage.CommitAsync(commit);
        foreach (var (key, write) in commit.Writes)
        {
            Cache.Set(key, write.Stored);
            _writtenKeys.Add(key);
        }

        return outcome;
    }

    public Task ReleaseAsync() => Task.WhenAll(Leases.Select(lease => lease.DisposeAsync().AsTask()));
}
