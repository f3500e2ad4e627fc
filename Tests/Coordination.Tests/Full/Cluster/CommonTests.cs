using AspireRedis.Harness;

// Runs the test cases on a cluster with three primaries, each with one replica.
namespace AspireRedis.Coordination.Tests.Full.Cluster;

[Collection(SharedClusterCollection.Name)]
public sealed class TransactionTests(ClusterFixture redis) : TransactionCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class TransactionTimingTests(ClusterFixture redis) : TransactionTimingCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class HandlerTests(ClusterFixture redis) : HandlerCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class HandlerTimingTests(ClusterFixture redis) : HandlerTimingCases(redis);
