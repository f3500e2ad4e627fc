namespace AspireRedis.Chaos.LockHistory.Checking;

/// <summary>Describes the guarantees that the lock under test gives.</summary>
public sealed record CheckerOptions
{
    /// <summary>Gets the TTL of all leases.</summary>
    public required TimeSpan Ttl { get; init; }

    /// <summary>
    /// Gets the time within which a waiter must confirm a lease that was handed to it. A process that is paused for longer loses its turn.
    /// </summary>
    public required TimeSpan HandoffTimeout { get; init; }

    /// <summary>Gets whether leases survive a failover, so that it excuses no overlap. Default false.</summary>
    public bool IsDurable { get; init; }

    /// <summary>Gets whether waiters are served in FIFO order. Default true.</summary>
    public bool Fair { get; init; } = true;

    /// <summary>
    /// Gets how many times in a row a process may pass the lease to its own waiters while other processes are waiting. The default of 0
    /// means strict FIFO order.
    /// </summary>
    public int LocalTurns { get; init; }

    /// <summary>
    /// Gets the time within which every client must acquire the lease after the last fault. The default of 45 s allows for busy test
    /// machines.
    /// </summary>
    public TimeSpan TurnBound { get; init; } = TimeSpan.FromSeconds(45);

    /// <summary>
    /// Gets whether the store never loses an acknowledged write, which is true for a single server that syncs each write to disk. Default
    /// false, because a failover may lose writes.
    /// </summary>
    public bool StoreKeepsAnswered { get; init; }
}
