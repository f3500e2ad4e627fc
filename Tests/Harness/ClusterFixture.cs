using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Xunit;

namespace AspireRedis.Harness;

/// <summary>A Redis Cluster with three primaries, each with one replica.</summary>
public class ClusterFixture : IRedisFixture, IAsyncLifetime
{
    private LocalCluster? _cluster;

    public LocalCluster Cluster => _cluster ?? throw new InvalidOperationException("The fixture is not initialized.");

    public string ConnectionString => Cluster.Topology.ConnectionString;

    public static RedisClusterOptions QuickOptions => new() { NodeTimeout = TimeSpan.FromSeconds(1) };

    protected virtual RedisClusterOptions Options => QuickOptions;

    public async Task<IReadOnlyList<RedisProcess>> ReplicasOfAsync(int slot)
    {
        var primary = await Cluster.PrimaryOfAsync(slot);
        return [.. Cluster.Topology.Nodes
            .Where(node => node != primary && RedisClusterTopology.ShardOf(node) == RedisClusterTopology.ShardOf(primary))
            .Select(node => Cluster[node])];
    }

    public async Task InitializeAsync() => _cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(Options));

    public async Task DisposeAsync()
    {
        if (_cluster is not null)
        {
            await _cluster.DisposeAsync();
        }
    }
}
