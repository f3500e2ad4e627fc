using AspireRedis.Topology;

namespace AspireRedis.Hosting.Resources;

/// <summary>
/// Restarts a failed primary as a replica. Otherwise, it would be a second primary for about 10 seconds, until the Sentinels reconfigure
/// it. During this time, writes that wait for all replicas would also wait for this server.
/// </summary>
internal static class ReturningServer
{
    /// <summary>
    /// Returns the arguments that make a server replicate from the current primary. The list is empty if the server itself is the primary,
    /// or if the primary is unknown.
    /// </summary>
    public static async Task<IReadOnlyList<string>> ArgumentsAsync(
        RedisDeploymentResource deployment,
        RedisNode node,
        CancellationToken cancellationToken)
    {
        if (node.Role is not (RedisRole.Primary or RedisRole.Replica)
            || deployment is not RedisSentinelResource { Options.Sentinels: > 0 } sentinel)
        {
            return [];
        }

        var primary = await FindPrimaryAsync(sentinel, cancellationToken);
        if (primary is null || primary == node)
        {
            return [];
        }

        return ["--replicaof", primary.Host, $"{primary.Port}"];
    }

    private static async Task<RedisNode?> FindPrimaryAsync(RedisSentinelResource deployment, CancellationToken cancellationToken)
    {
        try
        {
            return await deployment.Probe.CurrentPrimaryAsync(cancellationToken);
        }
        catch (InvalidOperationException)
        {
            // No Sentinel is running yet. At the first start, each server uses the role in its configuration file.
            return deployment.PrimaryAtStop;
        }
    }
}
