namespace AspireRedis.Testing;

/// <summary>The holders and the waiters of one lease, each in the order of their arrival.</summary>
internal sealed class LeaseLine
{
    private readonly LinkedList<MemoryLease> _holders = [];
    private readonly LinkedList<MemoryLease> _waiters = [];
    private readonly Dictionary<MemoryLease, LinkedListNode<MemoryLease>> _nodes = [];

    // The permits of a semaphore up to the highest one are either held or released.
    private readonly SortedSet<int> _releasedPermits = [];
    private int _highestPermit;

    public IEnumerable<MemoryLease> All => _holders.Concat(_waiters);

    public bool IsEmpty => _nodes.Count == 0;

    public MemoryLease? FirstHolder => _holders.First?.Value;

    /// <summary>Gets the first waiter if the holders do not exclude it; otherwise, null.</summary>
    public MemoryLease? NextHolder => _waiters.First?.Value is { } waiter && CanGrant(waiter.Kind) ? waiter : null;

    public void Add(MemoryLease waiter) => _nodes.Add(waiter, _waiters.AddLast(waiter));

    public void Grant(MemoryLease waiter, long token)
    {
        var node = _nodes[waiter];
        _waiters.Remove(node);
        _holders.AddLast(node);
        waiter.Grant(token, waiter.Kind.Permits > 0 ? TakeLowestPermit() : 0);
    }

    public void Remove(MemoryLease lease)
    {
        if (!_nodes.Remove(lease, out var node))
        {
            return;
        }

        node.List!.Remove(node);
        if (lease.Permit > 0)
        {
            _releasedPermits.Add(lease.Permit);
        }
    }

    private bool CanGrant(LeaseKind kind)
    {
        if (kind.Permits > 0)
        {
            return _holders.Count < kind.Permits;
        }

        // An exclusive holder is always the only one.
        return FirstHolder is not { } holder || (kind.IsShared && holder.Kind.IsShared);
    }

    private int TakeLowestPermit()
    {
        if (_releasedPermits.Count == 0)
        {
            _highestPermit++;
            return _highestPermit;
        }

        var permit = _releasedPermits.Min;
        _releasedPermits.Remove(permit);
        return permit;
    }
}
