using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Harness;

/// <summary>A Redis Cluster with three primaries, each with one replica.</summary>
public class ClusterFixture : ServerFixture, IRedisFixture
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

    public Task FlushAsync() => Cluster.FlushAsync();

    public override async Task StartAsync() => _cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(Options));

    public override async ValueTask DisposeAsync()
    {
        if (_cluster is not null)
        {
            await _cluster.DisposeAsync();
        }
        GC.SuppressFinalize(this);
    }
}
