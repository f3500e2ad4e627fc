using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.RateLimiting;

/// <summary>Tests limiters that request permits from Redis in blocks.</summary>
public sealed class BlockTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Processes = 3;

    [Fact]
    public async Task Prefetching_permits_exceeds_the_limit_by_at_most_one_block_per_process()
    {
        var limit = new TokenBucketLimit { Policy = "block-crowd", TokenLimit = 200, TokensPerPeriod = 500, BlockSize = 10 };
        // Uses three connections.
        var crowd = await Crowd.RunAsync(redis.ConnectionString, limit, TimeSpan.FromSeconds(2));
        Assert.True(crowd.Refused > 0, "no request exceeded the limit");
        foreach (var time in new[] { 10, 100, 500, 1000 }.Select(t => TimeSpan.FromMilliseconds(t)))
        {
            Assert.InRange(crowd.MostWithin(time), 0, 200 + (500 * time.TotalSeconds) + (Processes * (limit.BlockSize - 1)));
        }
    }
}
