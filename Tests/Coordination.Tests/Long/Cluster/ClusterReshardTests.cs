using AspireRedis.Harness;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Long.Cluster;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterReshardTests(ClusterFixture redis, ITestOutputHelper output)
    : ClusterReshardTestBase(redis, output)
{
    [Fact]
    public Task A_thousand_slots_move_under_load_and_nothing_fails_is_lost_doubled_or_out_of_order()
        => MoveUnderLoadAsync(1000, redis.Cluster.Topology.Primaries[0], redis.Cluster.Topology.Primaries[1]);

    [Valkey9Fact]
    public Task Slots_migrate_atomically_under_load_and_nothing_fails_is_lost_doubled_or_out_of_order()
        => MoveUnderLoadAsync(500, redis.Cluster.Topology.Primaries[1], redis.Cluster.Topology.Primaries[2], isAtomic: true);
}
