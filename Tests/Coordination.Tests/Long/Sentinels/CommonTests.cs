using AspireRedis.Harness;

// Runs the test cases on a primary, two replicas and three Sentinels, which all classes share.
namespace AspireRedis.Coordination.Tests.Long.Sentinels;

[Collection(SharedSentinelsCollection.Name)]
public sealed class LeaseExclusionTests(SentinelFixture redis) : LeaseExclusionCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class LeaseFencingTests(SentinelFixture redis) : LeaseFencingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class GuardedScriptTests(SentinelFixture redis) : GuardedScriptCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class LeaseDisposalTests(SentinelFixture redis) : LeaseDisposalCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class SharedLeaseTests(SentinelFixture redis) : SharedLeaseCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class SharedLeaseTimingTests(SentinelFixture redis) : SharedLeaseTimingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class SemaphoreTests(SentinelFixture redis) : SemaphoreCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class SemaphoreTimingTests(SentinelFixture redis) : SemaphoreTimingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class ConsumerGroupDeliveryTests(SentinelFixture redis) : ConsumerGroupDeliveryCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class ConsumerGroupDeliveryTimingTests(SentinelFixture redis) : ConsumerGroupDeliveryTimingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class ConsumerGroupOrderTests(SentinelFixture redis) : ConsumerGroupOrderCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class ConsumerGroupOrderTimingTests(SentinelFixture redis) : ConsumerGroupOrderTimingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class DeadLettersTests(SentinelFixture redis) : DeadLettersCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class ScheduledEventTests(SentinelFixture redis) : ScheduledEventCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class DurableWriterTests(SentinelFixture redis) : DurableWriterCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class TransactionTests(SentinelFixture redis) : TransactionCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class TransactionTimingTests(SentinelFixture redis) : TransactionTimingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class HandlerTests(SentinelFixture redis) : HandlerCases(redis);

[Collection(SharedSentinelsCollection.Name)]
public sealed class HandlerTimingTests(SentinelFixture redis) : HandlerTimingCases(redis);
