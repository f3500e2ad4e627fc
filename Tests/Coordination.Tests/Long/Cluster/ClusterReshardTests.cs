using AspireRedis.Harness;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Long.Cluster;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterReshardTests(ClusterFixture redis, ITestOutputHelper output)
    : ClusterReshardTestBase(redis, output)
{
    [Fact]
    public Task Moving_1000_slots_under_load_causes_no_failure_loss_duplicate_or_reordering()
        => MoveUnderLoadAsync(1000, redis.Cluster.Topology.Primaries[0], redis.Cluster.Topology.Primaries[1]);

    [Valkey9Fact]
    public Task Atomic_slot_migration_causes_no_failure_loss_duplicate_or_reordering()
        => MoveUnderLoadAsync(500, redis.Cluster.Topology.Primaries[1], redis.Cluster.Topology.Primaries[2], isAtomic: true);
}
