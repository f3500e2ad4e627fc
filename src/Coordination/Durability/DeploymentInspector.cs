using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <inheritdoc cref="IDeploymentInspector"/>
internal sealed class DeploymentInspector(RedisDeployment deployment) : IDeploymentInspector
{
    public FailoverReport? LastFailover => deployment.Primaries.Select(s => s.Route?.Observer.Last).MaxBy(f => f?.At);

    public Task<DeploymentStatus> DescribeAsync(CancellationToken cancellationToken = default)
        => deployment.Primaries is [var primary, ..] ? DescribeAsync(primary, cancellationToken)
            : throw new RedisUnavailableException(new RedisConnectionException(
                ConnectionFailureType.UnableToConnect, CommandFlags.None, "No shard of the cluster is known."));

    public async Task<IReadOnlyList<ShardStatus>> DescribeShardsAsync(CancellationToken cancellationToken = default)
        => await Task.WhenAll(deployment.Primaries.Select(async primary =>
        {
            DeploymentStatus? status = null;
            try
            {
                status = await DescribeAsync(primary, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (!cancellationToken.IsCancellationRequested && e.IsRedisError())
            {
                // Return the state of the other shards anyway.
            }
            return new ShardStatus(primary.Index + 1, (primary.Source as ClusterShard)?.DescribeSlots(), status);
        })).ConfigureAwait(false);

    private static async Task<DeploymentStatus> DescribeAsync(RedisPrimary primary, CancellationToken cancellationToken)
    {
        var (node, info) = await primary.InfoAsync("replication", cancellationToken).ConfigureAwait(false);
        return new DeploymentStatus(NameOf(node), Replicas(NodeFields.OfInfo(info)), primary.Follower?.ReachableSentinels,
            primary.Route?.Observer.Last);
    }

    private static IReadOnlyList<ReplicaStatus> Replicas(NodeFields info)
    {
        var offset = info.FindNumber("master_repl_offset") ?? 0;
        return [.. info.Replicas.Select(r => new ReplicaStatus(
            // IPv6 addresses need brackets, like the address of the primary.
            NameOf(NodeAddress.Parse(r["ip"], r["port"])), r["state"] == "online",
            Math.Max(0, offset - r.Number("offset")), r.Seconds("lag")))
            .OrderBy(r => r.Address, StringComparer.Ordinal)];
    }

    private static string NameOf(EndPoint? node) => node is null ? "" : EndPointCollection.ToString(node);
}
