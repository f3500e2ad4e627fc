using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Xunit;

namespace AspireRedis.Topology.Tests;

public sealed class ClusterFormationTests
{
    private const int PongPackets = 1;
    private const int NoPackets = -1;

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
