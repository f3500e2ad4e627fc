namespace AspireRedis.Coordination;

/// <summary>
/// The callers in this instance that wait for Redlock leases, in order of arrival. Only the first waiter of a lease asks
/// the nodes, because split votes are less likely with fewer competitors. Safe for concurrent use.
/// </summary>
internal sealed class RedlockWaiters
{
    private readonly List<LeaseWaiter> _waiters = [];

    public LeaseWaiter? FirstOf(string resource)
    {
        lock (_waiters)
        {
            return _waiters.Find(waiter => waiter.Resource == resource);
        }
    }

    public void Add(LeaseWaiter waiter)
    {
        lock (_waiters)
        {
            _waiters.Add(waiter);
        }
    }

    public void Remove(LeaseWaiter waiter)
    {
        lock (_waiters)
        {
            _waiters.Remove(waiter);
        }

        WakeFirst(waiter.Resource);
    }

    public void WakeFirst(string resource) => FirstOf(resource)?.Wake();

    public void WakeAll()
    {
        lock (_waiters)
        {
            _waiters.ForEach(waiter => waiter.Wake());
        }
    }
}
