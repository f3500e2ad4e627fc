namespace AspireRedis.Topology;

/// <summary>
/// Makes a new deployment the standby of another region. The first server replicates from the active region, and the other servers
/// replicate from the first one. The Sentinels do not promote any of these servers. Immutable.
/// </summary>
/// <param name="Primary">The address at which the standby reaches the active region's primary.</param>
/// <param name="Users">
/// The users of the active region. The standby logs in to that region as <see cref="DeploymentUsers.Replication"/>.
/// </param>
internal sealed record RedisStandby(RedisAddress Primary, DeploymentUsers Users);
