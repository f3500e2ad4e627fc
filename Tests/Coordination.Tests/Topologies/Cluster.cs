using AspireRedis.Coordination.Tests.Cluster;
using AspireRedis.Coordination.Tests.Locking;
using AspireRedis.Coordination.Tests.Streams;
using AspireRedis.Coordination.Tests.Transactions;
using AspireRedis.Harness;

// Runs the test cases on a cluster with three primaries, each with one replica.
namespace AspireRedis.Coordination.Tests.Topologies.Cluster;

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class LeaseExclusionTests(ClusterFixture redis) : LeaseExclusionCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class LeaseFencingTests(ClusterFixture redis) : LeaseFencingCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class GuardedScriptTests(ClusterFixture redis) : GuardedScriptCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class LeaseDisposalTests(ClusterFixture redis) : LeaseDisposalCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class SharedLeaseTests(ClusterFixture redis) : SharedLeaseCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class SemaphoreTests(ClusterFixture redis) : SemaphoreCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class ConsumerGroupDeliveryTests(ClusterFixture redis) : ConsumerGroupDeliveryCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class ConsumerGroupOrderTests(ClusterFixture redis) : ConsumerGroupOrderCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class DeadLettersTests(ClusterFixture redis) : DeadLettersCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class ScheduledEventTests(ClusterFixture redis) : ScheduledEventCases(redis);

[Trait("Category", "Long")]
[Collection(SharedClusterCollection.Name)]
public sealed class DurableWriterTests(ClusterFixture redis) : DurableWriterCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class TransactionTests(ClusterFixture redis) : TransactionCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class HandlerTests(ClusterFixture redis) : HandlerCases(redis);
