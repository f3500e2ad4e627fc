namespace AspireRedis.Chaos.Faults;

/// <summary>Specifies a fault. "Primary" is the server that is the primary when the fault begins.</summary>
internal enum FaultKind
{
    /// <summary>
    /// Kills the primary, and restarts it when the fault's duration has elapsed. The restart may come before or after the failover.
    /// </summary>
    KillPrimary,

    /// <summary>Suspends the primary with SIGSTOP, and resumes it when the fault's duration has elapsed.</summary>
    FreezePrimary,

    /// <summary>
    /// Like <see cref="FreezePrimary"/>, but the services cannot reach the Sentinels and stay connected to the old primary.
    /// </summary>
    FreezePrimaryUnseen,

    /// <summary>Cuts the primary off from the replicas and Sentinels, but not from the services.</summary>
    IsolatePrimary,

    /// <summary>
    /// Cuts the primary off from the Sentinels only. The Sentinels then promote a replica, although the primary is still running.
    /// </summary>
    CutPrimaryFromSentinels,

    /// <summary>Makes writes to the primary's append-only file fail, as if the disk were full.</summary>
    FillPrimaryDisk,

    /// <summary>
    /// Splits the network into two sides, which both have servers and services. The primary keeps one replica, and the other side fails
    /// over. Then new processes start on both sides.
    /// </summary>
    SplitNetwork,

    /// <summary>
    /// Splits one replica and some services off, and starts new processes on both sides. Kills the primary as the network heals, so that
    /// the failover could choose the outdated replica.
    /// </summary>
    SplitThenKillPrimary,

    /// <summary>Kills a primary that has a slow disk, and restarts it before a failover can begin.</summary>
    RestartPrimaryAtOnce,

    /// <summary>Kills the primary, removes its <see cref="UnsyncedWrites"/>, and restarts it after the failover.</summary>
    RebootPrimary,

    /// <summary>Kills a replica, removes its <see cref="UnsyncedWrites"/>, and restarts it.</summary>
    RebootReplica,

    /// <summary>
    /// A control experiment that runs only if requested. Like <see cref="RebootPrimary"/>, but the server is back before the failover.
    /// With <c>appendfsync no</c>, the checker must report lost writes.
    /// </summary>
    RebootPrimaryAtOnce,

    /// <summary>Kills the primary, starts new processes, and kills the promoted replica just after its promotion.</summary>
    FailOverTwice,

    /// <summary>Like <see cref="FailOverTwice"/>, but the first primary returns before the second failover.</summary>
    FailOverTwiceAndReturn,

    KillReplica,
    FreezeReplica,

    /// <summary>Suspends all replicas, so that they cannot acknowledge writes.</summary>
    FreezeReplicas,

    /// <summary>Cuts a replica off from all other processes.</summary>
    CutReplica,
    FillReplicaDisk,
    KillSentinel,
    FreezeSentinel,

    /// <summary>Cuts a Sentinel off from all other processes.</summary>
    CutSentinel,
    KillService,
    FreezeService,

    /// <summary>Cuts one service off from the primary. The other services can still reach the primary.</summary>
    CutServiceFromPrimary,

    /// <summary>Cuts the link between an Orders.Api instance and an Inventory.Api instance.</summary>
    CutServiceFromService,

    /// <summary>Kills all servers and Sentinels at the same time, and restarts them.</summary>
    RestartAllNodes,

    /// <summary>
    /// Disconnects the replicas, and then kills the primary. The promoted replica assigns the IDs of lost events to new events, as if its
    /// clock were behind.
    /// </summary>
    ClockBehind,

    /// <summary>Replaces all Sentinels with new ones on other ports, and then kills a replica. The shop must still accept orders.</summary>
    ReplaceSentinels,

    /// <summary>
    /// A control experiment that runs only if requested. Like <see cref="ClockBehind"/>, but with a faulty consumer that identifies events
    /// by their stream ID. The checker must report missing emails.
    /// </summary>
    ClockBehindNaiveConsumer,

    /// <summary>
    /// A control experiment that runs only if requested. Like <see cref="ReplaceSentinels"/>, but without <c>SENTINEL RESET</c>, so that
    /// the killed Sentinels still count towards the majority. The checker must report that the shop does not accept orders.
    /// </summary>
    ReplaceSentinelsWithoutReset,

    /// <summary>A planned switchover. Because this action is not a fault, it runs only on request.</summary>
    SwitchOver,

    /// <summary>
    /// Restarts all service instances one after another, with SIGTERM. Because this is not a fault, it runs only if requested.
    /// </summary>
    RollServices,

    /// <summary>
    /// Restarts the replicas, switches over, and restarts the old primary, as described in docs/guides/operation.md.
    /// Because this is not a fault,
    /// it runs only if requested.
    /// </summary>
    RollServers,

    /// <summary>Cluster only: cuts a primary off from the other shards, but not from its replica.</summary>
    CutPrimaryFromMajority,

    /// <summary>Cluster only: kills a primary and its replicas at the same time, and restarts them.</summary>
    LoseShard,

    /// <summary>Cluster only: kills a node, deletes its files, and adds it back to its shard as a new replica.</summary>
    EmptyNode,

    /// <summary>Cluster only: moves slots and their keys to another shard.</summary>
    MoveSlots,

    /// <summary>Cluster only: interrupts a slot migration after the first key, and completes it later.</summary>
    CutShortMove,
}
