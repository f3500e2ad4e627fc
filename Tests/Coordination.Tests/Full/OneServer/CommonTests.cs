using AspireRedis.Harness;

// Runs the test cases that work on every topology on a single server. Each class has its own server. For durable writes, the server has a
// replica.
namespace AspireRedis.Coordination.Tests.Full.OneServer;

public sealed class SharedLeaseTimingTests(RedisFixture redis)
    : SharedLeaseTimingCases(redis), IClassFixture<RedisFixture>;

public sealed class SemaphoreTimingTests(RedisFixture redis)
    : SemaphoreTimingCases(redis), IClassFixture<RedisFixture>;

public sealed class ConsumerGroupDeliveryTimingTests(RedisFixture redis)
    : ConsumerGroupDeliveryTimingCases(redis), IClassFixture<RedisFixture>;

public sealed class ConsumerGroupOrderTimingTests(RedisFixture redis)
    : ConsumerGroupOrderTimingCases(redis), IClassFixture<RedisFixture>;

public sealed class ScheduledEventTests(RedisFixture redis) : ScheduledEventCases(redis), IClassFixture<RedisFixture>;

public sealed class DurableWriterTests(ReplicaFixture redis) : DurableWriterCases(redis), IClassFixture<ReplicaFixture>;

public sealed class TransactionTimingTests(RedisFixture redis)
    : TransactionTimingCases(redis), IClassFixture<RedisFixture>;

public sealed class HandlerTimingTests(RedisFixture redis)
    : HandlerTimingCases(redis), IClassFixture<RedisFixture>;
