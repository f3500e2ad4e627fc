using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.AspNetCore;

public sealed class IdempotencyTests(RedisFixture redis) : IdempotencyTestBase(redis), IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Key_of_a_refusal_counts_as_new_after_its_own_period()
    {
        Assert.Equal("1", (await PostAsync("/refuse")).Body);

        await Eventually.TrueAsync(async () => (await PostAsync("/refuse", amount: 2)).Body == "2", "the key is new again");
    }
}
