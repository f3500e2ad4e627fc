using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

public sealed class ClusterFormationTests
{
    private const int PongPackets = 1;
    private const int NoPackets = -1;

    [Fact]
    public async Task Shard_whose_former_primary_was_reset_is_unhealthy_until_it_has_its_replica_again()
    {
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions));
        var former = cluster.Topology.Primaries[0];
        var promoted = cluster.Nodes.Single(node => cluster.Topology.PrimaryOf(node) == former);
        await cluster.Control.ExecuteAsync(promoted, default, "CLUSTER", "FAILOVER");
        await cluster.WaitForPrimaryOtherThanAsync(slot: 0, former);
        await Eventually.TrueAsync(async () => await cluster.MissingAsync(default) is null, "the failover has ended");

        await cluster.Control.ExecuteAsync(former, default, "CLUSTER", "RESET", "SOFT");
        await cluster.Control.ExecuteAsync(former, default, "CLUSTER", "MEET", promoted.Host, promoted.Port, cluster.Topology.BusPortOf(promoted));

        var expected = $"{former.Name} does not replicate from {promoted.Name}, so their shard lacks a replica";
        await Eventually.HoldsAsync(async () => Assert.Equal(expected, await cluster.MissingAsync(default)), "the problem is named");
        await cluster.Control.FormAsync(LocalDeployment.DefaultBound, default);
        Assert.False((await cluster.Control.DescribeAsync(former, default)).Self.IsPrimary);
    }

    [Fact]
    public async Task Cluster_forms_even_if_handshakes_time_out()
    {
        var options = ClusterFixture.QuickOptions with { ServerSettings = ["appendfsync no", "enable-debug-command local"] };
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(options));
        var replica = cluster.Nodes.First(node => cluster.Topology.PrimaryOf(node) is not null);
        await using var link = cluster.Control.LinkTo(replica);

        // The replica forgets the other nodes, and ignores their replies to its handshakes.
        await link.ExecuteAsync(default, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", PongPackets);
        await link.ExecuteAsync(default, "CLUSTER", "RESET", "SOFT");
        var before = await CountHandshakesAsync();

        var forming = cluster.Control.FormAsync(LocalDeployment.DefaultBound, default);
        await Eventually.TrueAsync(async () => await CountHandshakesAsync() - before >= 3 * cluster.Nodes.Count, "handshakes are repeated");
        await link.ExecuteAsync(default, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", NoPackets);
        await forming;

        var view = await cluster.Control.DescribeAsync(replica, default);
        Assert.Equal(cluster.Nodes.Count, view.Nodes.Count);
        Assert.False(view.Self.IsPrimary);

        async Task<long> CountHandshakesAsync()
        {
            var info = NodeFields.OfInfo((string)(await link.ExecuteAsync(default, "CLUSTER", "INFO"))!);
            return info.FindNumber("cluster_stats_messages_meet_sent") ?? 0;
        }
    }
}
