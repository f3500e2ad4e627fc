using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>Grants leases in FIFO order. Use it only under the lock of <see cref="MemoryState"/>.</summary>
internal sealed class LeaseTable(MemoryState state)
{
    // The holders and waiters, in the order of their arrival.
    private readonly List<MemoryLease> _active = [];
    private readonly Dictionary<string, long> _lastTokens = [];

    public IEnumerable<DateTimeOffset> Deadlines => _active
        .Select(lease => lease.Deadline)
        .OfType<DateTimeOffset>();

    /// <summary>Returns the holder and the waiters of an exclusive lease.</summary>
    public IEnumerable<MemoryLease> Of(string key)
    {
        return _active.Where(lease => lease.Key == key && lease.Kind == LeaseKind.Plain);
    }

    /// <summary>Returns the holders and the waiters of all kinds of leases that have a name.</summary>
    public IEnumerable<MemoryLease> Named(string resource)
    {
        string key = LeaseKeys.Of(resource).Lease!;
        return _active.Where(lease => lease.Key == key || lease.Key == resource);
    }

    public long LastTokenOf(string key) => _lastTokens.GetValueOrDefault(key);

    public MemoryLease Add(MemoryLease lease)
    {
        _active.Add(lease);
        return lease;
    }

    public void Remove(MemoryLease lease) => _active.Remove(lease);

    public void Lose(string prefix)
    {
        var count = Expire(lease => !lease.IsWaiting && lease.Resource.StartsWith(prefix, StringComparison.Ordinal));
        if (count > 0)
        {
            return;
        }

        var held = _active
            .Where(lease => !lease.IsWaiting)
            .Select(lease => lease.Resource);
        throw new InvalidOperationException(
            $"No lease whose name starts with '{prefix}' is held. These are held: [{string.Join(", ", held)}].");
    }

    /// <summary>Ends the waits and the renewals of a host that has stopped.</summary>
    public void Abandon(object provider)
    {
        Expire(lease => lease.Provider == provider && lease.IsWaiting);
        foreach (var lease in _active)
        {
            if (lease.Provider == provider)
            {
                lease.StopRenewing();
            }
        }
    }

    /// <summary>Expires leases, grants the free ones, and ends the waits that have timed out.</summary>
    public void Update()
    {
        Expire(lease => !lease.IsWaiting && lease.Deadline <= state.Now);

        // Readers may have waited only for a writer that has now timed out, so a timeout causes another round.
        do
        {
            foreach (var queue in _active.GroupBy(lease => (lease.Key, lease.Kind.Family)))
            {
                GrantToWaiters(queue);
            }
        }
        while (Expire(lease => lease.IsWaiting && lease.Deadline <= state.Now) > 0);
    }

    private static bool CanGrant(LeaseKind kind, List<MemoryLease> holders)
    {
        if (kind.Permits > 0)
        {
            return holders.Count < kind.Permits;
        }

        return holders.TrueForAll(holder => kind.IsShared && holder.Kind.IsShared);
    }

    /// <summary>Returns the lowest permit of a semaphore that is not held; 0 for other leases.</summary>
    private static int FreePermit(LeaseKind kind, List<MemoryLease> holders)
    {
        var held = holders.Select(holder => holder.Permit);
        return Enumerable.Range(1, kind.Permits).Except(held).FirstOrDefault();
    }

    private void GrantToWaiters(IEnumerable<MemoryLease> queue)
    {
        var holders = queue.Where(lease => !lease.IsWaiting).ToList();
        foreach (var waiter in queue.Where(lease => lease.IsWaiting))
        {
            if (!CanGrant(waiter.Kind, holders))
            {
                return;
            }

            waiter.Grant(IssueToken(waiter, holders), FreePermit(waiter.Kind, holders));
            holders.Add(waiter);
        }
    }

    private long IssueToken(MemoryLease waiter, List<MemoryLease> holders)
    {
        if (waiter.Kind.IsShared && holders.Count > 0)
        {
            return holders[0].FencingToken;
        }

        // As in Redis, a token is a time in microseconds, which does not fit into 32 bits.
        var microseconds = (state.Now - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        var token = Math.Max(LastTokenOf(waiter.Key) + 1, microseconds);
        _lastTokens[waiter.Key] = token;
        return token;
    }

    private int Expire(Predicate<MemoryLease> predicate)
    {
        var expired = _active.FindAll(predicate);
        foreach (var lease in expired)
        {
            lease.Expire();
        }

        return _active.RemoveAll(expired.Contains);
    }
}
