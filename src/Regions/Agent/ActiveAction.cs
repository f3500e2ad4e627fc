namespace AspireRedis.Regions;

/// <summary>The next action of the active region's agent.</summary>
internal enum ActiveAction
{
    /// <summary>Renew the lease and the primary's write permit.</summary>
    RenewPermit,

    /// <summary>Renew only the lease, while a failover or an operator's command may still finish.</summary>
    Wait,

    /// <summary>Check the server's data, and make it the primary of a new epoch.</summary>
    Activate,

    /// <summary>Stop renewing the lease, so that the other region can be promoted.</summary>
    LetLeaseExpire,
}
