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

        try
        {
            var primary = await sentinel.Probe.CurrentPrimaryAsync(cancellationToken);
            return primary == node ? [] : ["--replicaof", primary.Host, $"{primary.Port}"];
        }
        catch (InvalidOperationException)
        {
            // No Sentinel is running yet, because this is the first start. The server then uses the role in its configuration file.
            return [];
        }
    }
}
