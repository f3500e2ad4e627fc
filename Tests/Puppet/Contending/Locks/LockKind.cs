namespace AspireRedis.Puppet.Contending.Locks;

/// <summary>Specifies the lock under test. Some locks have a deliberate fault, which the test must detect.</summary>
public enum LockKind
{
    /// <summary>
    /// The library's <c>RedisLeaseProvider</c>. Clients write either between acquiring and releasing a lease, or in a script that acquires
    /// the lease itself.
    /// </summary>
    Lease,

    /// <summary>Like <see cref="Lease"/>, but at level <c>Memory</c> instead of the default level.</summary>
    MemoryLease,

    /// <summary>The library's <c>RedlockProvider</c>.</summary>
    Redlock,

    /// <summary>Faulty: <c>RedisLeaseProvider</c> with a store that does not check fencing tokens.</summary>
    LeaseWithoutFencing,

    /// <summary>Faulty: <c>RedisLeaseProvider</c> with scripts that write without acquiring the lease.</summary>
    LeaseIgnoredByScripts,

    /// <summary>A correct lock that polls.</summary>
    Polling,

    /// <summary>Faulty: a polling lock that deletes the key on release, even if another client holds the lock in the meantime.</summary>
    PollingReleaseWithoutComparing,

    /// <summary>Faulty: a polling lock whose holder never notices that the lock has expired.</summary>
    PollingBelievesForEver,
}
