namespace AspireRedis.Chaos.Regions.Faults;

/// <summary>Specifies a fault in a system with two regions. "Active region" is the region that is active when the fault begins.</summary>
internal enum RegionFaultKind
{
    /// <summary>Suspends all processes in the active region, and resumes them after an agent has promoted the standby.</summary>
    FreezeRegion,

    /// <summary>Cuts the link between the regions. Each region also loses its connection to the witness in the other region.</summary>
    CutRegions,

    /// <summary>Cuts the active region off from the standby, but not from the witnesses.</summary>
    CutFromStandby,

    /// <summary>Cuts the active region off from all witnesses, but not from the standby. An operator then promotes the standby.</summary>
    CutFromWitnesses,

    /// <summary>Cuts customers off from the active region. An operator then switches to the other region.</summary>
    CutFromCustomers,

    /// <summary>Kills a witness, and switches regions while the witness is down.</summary>
    KillWitness,

    /// <summary>Kills the standby's server that replicates from the active region.</summary>
    KillStandbyHead,

    /// <summary>Kills the active region's primary during a switch.</summary>
    FailOverInSwitch,

    /// <summary>Kills the operator's process during a switch, and then both agents.</summary>
    KillInSwitch,

    /// <summary>Kills the active region, then the operator's process during the promotion, and then the other region's agent.</summary>
    KillInPromotion,

    /// <summary>
    /// Kills and restarts the active region. Then kills the operator's process during the failback, and the region's agent.
    /// </summary>
    KillInFailback,

    /// <summary>Two operators switch regions at the same time.</summary>
    TwoOperators,

    /// <summary>Kills the active region's primary, and restarts it after the failover.</summary>
    FailOver,

    /// <summary>Causes a failover to a replica that has fewer writes than the standby region.</summary>
    FailOverBehindStandby,

    /// <summary>Kills the active region, and restarts it with all its data before the standby is promoted.</summary>
    EarlyReturn,

    /// <summary>Like <see cref="EarlyReturn"/>, but with <c>appendfsync everysec</c>, so the files lack the latest writes.</summary>
    PowerLoss,

    /// <summary>Like <see cref="EarlyReturn"/>, but the servers have no data.</summary>
    EmptyReturn,

    /// <summary>Suspends the operator's process during a switch, until the pause and all leases have expired.</summary>
    StallInSwitch,

    /// <summary>Delays the operator's packets to the witnesses during a switch, until the switch has failed.</summary>
    DelayInSwitch,

    /// <summary>Replaces a witness with an empty one, which only the replaced region reaches at first.</summary>
    ReplaceWitness,
}
