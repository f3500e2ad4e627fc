namespace AspireRedis.Chaos.LockHistory.Faults;

/// <summary>Specifies a fault to inject into Redis.</summary>
public enum RedisFaultKind
{
    /// <summary>Kills the primary, and restarts it after the failover. Without Sentinels, restarts it after a short time.</summary>
    Kill,

    /// <summary>Suspends the primary, and resumes it after the failover. It then still considers itself the primary.</summary>
    Freeze,

    /// <summary>Runs <c>SENTINEL FAILOVER</c>. The old primary keeps running.</summary>
    Failover,

    /// <summary>Suspends the primary too briefly for Sentinel to start a failover.</summary>
    Pause,

    /// <summary>Splits the network. Half of the clients stay with the primary, and the other side promotes a replica.</summary>
    CutOffPrimary,

    /// <summary>Kills a replica.</summary>
    KillReplica,

    /// <summary>Closes the clients' connections several times, after the primary has run their commands and before it replies.</summary>
    LoseReplies,

    /// <summary>Disconnects the replicas, lets the primary accept writes for a while, and then kills it.</summary>
    LoseWrites,

    /// <summary>Kills one or two of the five Redlock nodes.</summary>
    KillLockNodes,

    /// <summary>Suspends one or two of the five Redlock nodes.</summary>
    FreezeLockNodes,

    /// <summary>
    /// Kills a primary whose clock is slightly ahead and whose last writes have not reached a replica. The clock is ahead by less than the
    /// duration of a failover.
    /// </summary>
    ClockBehind,

    /// <summary>
    /// A control experiment. Like <see cref="ClockBehind"/>, but the clock is ten minutes ahead. The checker must report duplicate tokens.
    /// </summary>
    ClockFarBehind,

    /// <summary>Replaces all Sentinels with new ones on other ports, and then kills a replica.</summary>
    ReplaceSentinels,

    /// <summary>
    /// A control experiment. Like <see cref="ReplaceSentinels"/>, but without <c>SENTINEL RESET</c>, so that the killed Sentinels still
    /// count towards the majority. The checker must report that no process acquires a lease.
    /// </summary>
    ReplaceSentinelsWithoutReset,
}
