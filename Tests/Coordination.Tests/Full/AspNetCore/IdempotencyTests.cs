using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.AspNetCore;

public sealed class IdempotencyTests(RedisFixture redis) : IdempotencyTestBase(redis), IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Idempotency_key_of_a_rejected_request_is_reusable_after_its_retention_period()
    {
        Assert.Equal("1", (await PostAsync("/refuse")).Body);

        await Eventually.TrueAsync(async () => (await PostAsync("/refuse", amount: 2)).Body == "2", "the key is new again");
    }
}
