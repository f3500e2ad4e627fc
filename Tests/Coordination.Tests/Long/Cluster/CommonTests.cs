using AspireRedis.Harness;

// Runs the test cases on a cluster with three primaries, each with one replica.
namespace AspireRedis.Coordination.Tests.Long.Cluster;

[Collection(SharedClusterCollection.Name)]
public sealed class LeaseExclusionTests(ClusterFixture redis) : LeaseExclusionCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class LeaseFencingTests(ClusterFixture redis) : LeaseFencingCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class GuardedScriptTests(ClusterFixture redis) : GuardedScriptCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class LeaseDisposalTests(ClusterFixture redis) : LeaseDisposalCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class SharedLeaseTests(ClusterFixture redis) : SharedLeaseCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class SharedLeaseTimingTests(ClusterFixture redis) : SharedLeaseTimingCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class SemaphoreTests(ClusterFixture redis) : SemaphoreCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class SemaphoreTimingTests(ClusterFixture redis) : SemaphoreTimingCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class ConsumerGroupDeliveryTests(ClusterFixture redis) : ConsumerGroupDeliveryCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class ConsumerGroupDeliveryTimingTests(ClusterFixture redis) : ConsumerGroupDeliveryTimingCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class ConsumerGroupOrderTests(ClusterFixture redis) : ConsumerGroupOrderCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class ConsumerGroupOrderTimingTests(ClusterFixture redis) : ConsumerGroupOrderTimingCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class DeadLettersTests(ClusterFixture redis) : DeadLettersCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class ScheduledEventTests(ClusterFixture redis) : ScheduledEventCases(redis);

[Collection(SharedClusterCollection.Name)]
public sealed class DurableWriterTests(ClusterFixture redis) : DurableWriterCases(redis);
