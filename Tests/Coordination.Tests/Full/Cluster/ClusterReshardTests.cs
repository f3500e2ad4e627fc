using AspireRedis.Harness;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Full.Cluster;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterReshardTests(ClusterFixture redis, ITestOutputHelper output)
    : ClusterReshardTestBase(redis, output)
{
    [Fact]
    public Task Resharding_under_load_causes_no_failure_loss_duplicate_or_reordering()
        => MoveUnderLoadAsync(20, redis.Cluster.Topology.Primaries[2], redis.Cluster.Topology.Primaries[1]);
}
