using AspireRedis.Harness;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Full.Cluster;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterReshardTests(ClusterFixture redis, ITestOutputHelper output)
    : ClusterReshardTestBase(redis, output)
{
    [Fact]
    public Task Slots_move_under_load_and_nothing_fails_is_lost_doubled_or_out_of_order()
        => MoveUnderLoadAsync(20, redis.Cluster.Topology.Primaries[2], redis.Cluster.Topology.Primaries[1]);
}
