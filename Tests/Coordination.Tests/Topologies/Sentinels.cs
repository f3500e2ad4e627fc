using AspireRedis.Coordination.Tests.Locking;
using AspireRedis.Coordination.Tests.Streams;
using AspireRedis.Coordination.Tests.Transactions;
using AspireRedis.Harness;

// Runs the test cases on a primary, two replicas and three Sentinels, which all classes share.
namespace AspireRedis.Coordination.Tests.Topologies.Sentinels;

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class LeaseExclusionTests(SentinelFixture redis) : LeaseExclusionCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class LeaseFencingTests(SentinelFixture redis) : LeaseFencingCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class GuardedScriptTests(SentinelFixture redis) : GuardedScriptCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class LeaseDisposalTests(SentinelFixture redis) : LeaseDisposalCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class SharedLeaseTests(SentinelFixture redis) : SharedLeaseCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class SemaphoreTests(SentinelFixture redis) : SemaphoreCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class ConsumerGroupDeliveryTests(SentinelFixture redis) : ConsumerGroupDeliveryCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class ConsumerGroupOrderTests(SentinelFixture redis) : ConsumerGroupOrderCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class DeadLettersTests(SentinelFixture redis) : DeadLettersCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class ScheduledEventTests(SentinelFixture redis) : ScheduledEventCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class DurableWriterTests(SentinelFixture redis) : DurableWriterCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class TransactionTests(SentinelFixture redis) : TransactionCases(redis);

[Trait("Category", "Long")]
[Collection(SharedSentinelsCollection.Name)]
public sealed class HandlerTests(SentinelFixture redis) : HandlerCases(redis);
