using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination;

/// <summary>The facts that a <see cref="ServerRule"/> judges. Each caller provides those that it may read.</summary>
/// <param name="Servers">The servers. A service reads only the primaries.</param>
/// <param name="Limits">The limits for the servers.</param>
internal sealed record DeploymentFacts(IReadOnlyList<ServerReading> Servers, ServerHealthOptions Limits)
{
    /// <summary>Gets the demands of the service that asks.</summary>
    public ServerNeeds Needs { get; init; } = new();

    /// <summary>Gets a value indicating whether the connection string names Sentinels.</summary>
    public bool HasSentinels { get; init; }

    /// <summary>Gets the reports of the Sentinels that respond.</summary>
    public IReadOnlyList<SentinelView> Sentinels { get; init; } = [];

    /// <summary>Gets the nodes of the Redis Cluster; null for other deployments.</summary>
    public ClusterView? Cluster { get; init; }

    /// <summary>Gets the nodes that do not respond. Only the doctor connects to every node.</summary>
    public IReadOnlyList<string> Unreachable { get; init; } = [];

    /// <summary>Gets the protection of each node. Only the doctor tests it.</summary>
    public IReadOnlyList<NodeAccess> Access { get; init; } = [];

    /// <summary>Gets a value indicating whether Sentinels or a cluster are meant to replace a failed primary.</summary>
    public bool FailsOver => HasSentinels || Cluster is not null;
}

/// <summary>The protection of one server or Sentinel.</summary>
/// <param name="Node">The address of the node.</param>
/// <param name="LacksPassword">Whether other machines can connect without a password.</param>
/// <param name="LacksTls">Whether connections from other machines are unencrypted.</param>
/// <param name="UnrestrictedServices">The services that connect as a user with all permissions.</param>
internal sealed record NodeAccess(string Node, bool LacksPassword, bool LacksTls, IReadOnlyList<string> UnrestrictedServices);
