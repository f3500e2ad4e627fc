using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <inheritdoc cref="IDeploymentInspector"/>
internal sealed class DeploymentInspector(RedisDeployment deployment) : IDeploymentInspector
{
    public FailoverReport? LastFailover => deployment.Primaries
        .Select(primary => primary.Route?.Observer.Last)
        .MaxBy(failover => failover?.At);

    public Task<DeploymentStatus> DescribeAsync(CancellationToken cancellationToken = default)
    {
        var primaries = deployment.Primaries;
        if (primaries.Count == 0)
        {
            throw new RedisUnavailableException(RedisFailure.NotConnected(
                "No shard of the cluster is known."));
        }

        return DescribeAsync(primaries[0], cancellationToken);
    }

    public async Task<IReadOnlyList<ShardStatus>> DescribeShardsAsync(CancellationToken cancellationToken = default)
    {
        var reads = deployment.Primaries.Select(primary => DescribeShardAsync(primary, cancellationToken));
        return await Task.WhenAll(reads).ConfigureAwait(false);
    }

    private static async Task<ShardStatus> DescribeShardAsync(RedisPrimary primary, CancellationToken cancellationToken)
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

        var slots = (primary.Source as ClusterShard)?.DescribeSlots();
        return new ShardStatus(primary.Index + 1, slots, status);
    }

    private static async Task<DeploymentStatus> DescribeAsync(RedisPrimary primary, CancellationToken cancellationToken)
    {
        var (node, info) = await primary.InfoAsync("replication", cancellationToken).ConfigureAwait(false);
        var replicas = ReplicationInfo.Parse(info).Replicas
            .Select(replica => new ReplicaStatus(FormatAddress(replica.Node), replica.IsOnline, replica.LagBytes, replica.Lag))
            .OrderBy(replica => replica.Address, StringComparer.Ordinal);
        return new DeploymentStatus(
            FormatAddress(node),
            [.. replicas],
            primary.Follower?.ReachableSentinels,
            primary.Route?.Observer.Last);
    }

    private static string FormatAddress(EndPoint? node) => node is null ? "" : EndPointCollection.ToString(node);
}
