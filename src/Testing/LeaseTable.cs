namespace AspireRedis.Testing;

/// <summary>Grants leases in FIFO order. Use it only under the lock of <see cref="MemoryState"/>.</summary>
internal sealed class LeaseTable(MemoryState state)
{
    // The holders and waiters, in the order of their arrival.
    private readonly List<MemoryLease> _active = [];

    // A job that has lost its lease runs until it notices the loss.
    private readonly HashSet<MemoryLease> _undisposed = [];
    private readonly Dictionary<string, long> _lastTokens = [];

    public IEnumerable<DateTimeOffset> Deadlines => _active.Select(lease => lease.Deadline).OfType<DateTimeOffset>();

    public IEnumerable<string> RunningJobs => _undisposed
        .Where(lease => Coordination.JobRunner.IsLeaseOfRun(lease.Resource)).Select(lease => $"the holder of {lease.Resource}");

    /// <summary>Returns the holder and the waiters of an exclusive lease.</summary>
    public IEnumerable<MemoryLease> Of(string key) => _active.Where(lease => lease.Key == key && lease.Kind == LeaseKind.Plain);

    public long LastTokenOf(string key) => _lastTokens.GetValueOrDefault(key);

    public MemoryLease Add(MemoryLease lease)
    {
        _active.Add(lease);
        return lease;
    }

    public void Remove(MemoryLease lease)
    {
        _active.Remove(lease);
        _undisposed.Remove(lease);
    }

    public void Lose(string prefix)
    {
        if (Expire(lease => !lease.IsWaiting && lease.Resource.StartsWith(prefix, StringComparison.Ordinal)) == 0)
        {
            throw new InvalidOperationException($"No lease whose name starts with '{prefix}' is held. These are held: "
                + $"[{string.Join(", ", _active.Where(lease => !lease.IsWaiting).Select(lease => lease.Resource))}].");
        }
    }

    /// <summary>Ends the waits and the renewals of a host that has stopped.</summary>
    public void Abandon(object provider)
    {
        Expire(lease => lease.Provider == provider && lease.IsWaiting);
        _active.FindAll(lease => lease.Provider == provider).ForEach(lease => lease.StopRenewing());
    }

    /// <summary>Expires leases, grants the free ones, and ends the waits that have timed out.</summary>
    public void Update()
    {
        Expire(lease => !lease.IsWaiting && lease.Deadline <= state.Now);
        do
        {
            foreach (var line in _active.GroupBy(lease => (lease.Key, lease.Kind.Family)))
            {
                var holders = line.Where(lease => !lease.IsWaiting).ToList();
                foreach (var waiter in line.Where(lease => lease.IsWaiting).TakeWhile(waiter => Fits(waiter.Kind, holders)))
                {
                    Grant(waiter, holders);
                }
            }
        }
        // Readers may have waited only for a writer that now gives up.
        while (Expire(lease => lease.IsWaiting && lease.Deadline <= state.Now) > 0);
    }

    private static bool Fits(LeaseKind kind, List<MemoryLease> holders)
        => kind.Permits > 0 ? holders.Count < kind.Permits : holders.TrueForAll(holder => kind.IsShared && holder.Kind.IsShared);

    private void Grant(MemoryLease waiter, List<MemoryLease> holders)
    {
        // As in Redis, a token is a time in microseconds, which does not fit into 32 bits.
        var microseconds = (state.Now - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        var token = waiter.Kind.IsShared && holders is [var reader, ..] ? reader.FencingToken
            : _lastTokens[waiter.Key] = Math.Max(LastTokenOf(waiter.Key) + 1, microseconds);
        waiter.Grant(token, Enumerable.Range(1, waiter.Kind.Permits).Except(holders.Select(holder => holder.Permit)).FirstOrDefault());
        holders.Add(waiter);
        _undisposed.Add(waiter);
    }

    private int Expire(Predicate<MemoryLease> predicate)
    {
        var expired = _active.FindAll(predicate);
        expired.ForEach(lease => lease.Expire());
        return _active.RemoveAll(expired.Contains);
    }
}
