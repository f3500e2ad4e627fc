using AspireRedis.Harness;

// Runs the test cases that work on every topology on a single server. Each class has its own server.
namespace AspireRedis.Coordination.Tests.Fast.OneServer;

public sealed class LeaseExclusionTests(RedisFixture redis) : LeaseExclusionCases(redis), IClassFixture<RedisFixture>;

public sealed class LeaseFencingTests(RedisFixture redis) : LeaseFencingCases(redis), IClassFixture<RedisFixture>;

public sealed class GuardedScriptTests(RedisFixture redis) : GuardedScriptCases(redis), IClassFixture<RedisFixture>;

public sealed class LeaseDisposalTests(RedisFixture redis) : LeaseDisposalCases(redis), IClassFixture<RedisFixture>;

public sealed class SharedLeaseTests(RedisFixture redis) : SharedLeaseCases(redis), IClassFixture<RedisFixture>;

public sealed class SemaphoreTests(RedisFixture redis) : SemaphoreCases(redis), IClassFixture<RedisFixture>;

public sealed class ConsumerGroupDeliveryTests(RedisFixture redis) : ConsumerGroupDeliveryCases(redis), IClassFixture<RedisFixture>;

public sealed class ConsumerGroupOrderTests(RedisFixture redis) : ConsumerGroupOrderCases(redis), IClassFixture<RedisFixture>;

public sealed class DeadLettersTests(RedisFixture redis) : DeadLettersCases(redis), IClassFixture<RedisFixture>;

public sealed class TransactionTests(RedisFixture redis) : TransactionCases(redis), IClassFixture<RedisFixture>;

public sealed class HandlerTests(RedisFixture redis) : HandlerCases(redis), IClassFixture<RedisFixture>;
