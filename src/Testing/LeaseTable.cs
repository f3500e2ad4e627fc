using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>Grants leases in FIFO order. Use it only under the lock of <see cref="MemoryState"/>.</summary>
internal sealed class LeaseTable(MemoryState state)
{
    private readonly Dictionary<string, Dictionary<string, LeaseLine>> _linesByKeyAndFamily = [];
    private readonly Dictionary<string, long> _lastTokens = [];
    private readonly DeadlineSet<MemoryLease> _expiries = new();
    private readonly DeadlineSet<MemoryLease> _waitTimeouts = new();

    // Only these lines can have a waiter whose turn has come.
    private readonly Queue<LeaseLine> _changed = [];

    /// <summary>Gets the times at which the next lease and the next wait expire.</summary>
    public IEnumerable<DateTimeOffset> Deadlines => new[] { _expiries.Next, _waitTimeouts.Next }.OfType<DateTimeOffset>();

    private IEnumerable<MemoryLease> All => _linesByKeyAndFamily.Keys.SelectMany(OfAllKinds);

    /// <summary>Returns the holder and the waiters of an exclusive lease.</summary>
    public IEnumerable<MemoryLease> Of(string key) => FindLine(key, LeaseKind.Plain.Family)?.All ?? [];

    /// <summary>Returns the holders and the waiters of all kinds of leases that have a name.</summary>
    public IEnumerable<MemoryLease> Named(string resource)
    {
        string[] keys = [LeaseKeys.Of(resource).Lease!, resource];
        return keys.Distinct().SelectMany(OfAllKinds);
    }

    public long LastTokenOf(string key) => _lastTokens.GetValueOrDefault(key);

    public MemoryLease Add(MemoryLease lease)
    {
        var families = _linesByKeyAndFamily.GetOrAdd(lease.Key, () => []);
        var line = families.GetOrAdd(lease.Family, () => new LeaseLine());
        line.Add(lease);
        _waitTimeouts.Set(lease, lease.Deadline);
        _changed.Enqueue(line);
        return lease;
    }

    public void Remove(MemoryLease lease)
    {
        if (FindLine(lease.Key, lease.Family) is not { } line)
        {
            return;
        }

        line.Remove(lease);
        _expiries.Remove(lease);
        _waitTimeouts.Remove(lease);
        if (!line.IsEmpty)
        {
            _changed.Enqueue(line);
            return;
        }

        _linesByKeyAndFamily.RemoveFrom(lease.Key, KeyValuePair.Create(lease.Family, line));
    }

    public void Lose(string prefix)
    {
        var held = All.Where(lease => !lease.IsWaiting).ToList();
        var lost = held.FindAll(lease => lease.Resource.StartsWith(prefix, StringComparison.Ordinal));
        if (lost.Count == 0)
        {
            var names = string.Join(", ", held.Select(lease => lease.Resource));
            throw new InvalidOperationException($"No lease whose name starts with '{prefix}' is held. These are held: [{names}].");
        }

        lost.ForEach(Expire);
    }

    /// <summary>Ends the waits and the renewals of a host that has stopped.</summary>
    public void Abandon(object provider)
    {
        foreach (var lease in All.Where(lease => lease.Provider == provider).ToList())
        {
            if (lease.IsWaiting)
            {
                Expire(lease);
                continue;
            }

            lease.StopRenewing();
            _expiries.Set(lease, lease.Deadline);
        }
    }

    /// <summary>Expires leases, grants the free ones, and ends the waits that have timed out.</summary>
    public void Update()
    {
        ExpireDue(_expiries);
        GrantToWaiters();
        ExpireDue(_waitTimeouts);

        // Readers may have waited only for a writer that has now timed out.
        GrantToWaiters();
    }

    private LeaseLine? FindLine(string key, string family) => _linesByKeyAndFamily.GetValueOrDefault(key)?.GetValueOrDefault(family);

    private IEnumerable<MemoryLease> OfAllKinds(string key)
        => _linesByKeyAndFamily.GetValueOrDefault(key)?.Values.SelectMany(line => line.All) ?? [];

    private void GrantToWaiters()
    {
        while (_changed.TryDequeue(out var line))
        {
            while (line.NextHolder is { } waiter)
            {
                _waitTimeouts.Remove(waiter);
                line.Grant(waiter, IssueToken(waiter, line));
            }
        }
    }

    private long IssueToken(MemoryLease waiter, LeaseLine line)
    {
        if (waiter.Kind.IsShared && line.FirstHolder is { } holder)
        {
            return holder.FencingToken;
        }

        // As in Redis, a token is a time in microseconds, which does not fit into 32 bits.
        var microseconds = (state.Now - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        var token = Math.Max(LastTokenOf(waiter.Key) + 1, microseconds);
        _lastTokens[waiter.Key] = token;
        return token;
    }

    private void ExpireDue(DeadlineSet<MemoryLease> deadlines)
    {
        while (deadlines.TryTakeDue(state.Now, out var lease))
        {
            Expire(lease);
        }
    }

    private void Expire(MemoryLease lease)
    {
        lease.Expire();
        Remove(lease);
    }
}
