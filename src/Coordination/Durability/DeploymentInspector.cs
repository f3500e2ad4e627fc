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
        var replicas = ReplicationInfo.Parse(info).Replicas.Select(r => new ReplicaStatus(NameOf(r.Node), r.IsOnline, r.LagBytes, r.Lag));
        return new DeploymentStatus(NameOf(node), [.. replicas.OrderBy(r => r.Address, StringComparer.Ordinal)],
            primary.Follower?.ReachableSentinels, primary.Route?.Observer.Last);
    }

    private static string NameOf(EndPoint? node) => node is null ? "" : EndPointCollection.ToString(node);
}
