using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.RateLimiting;

/// <summary>Tests limiters that request permits from Redis in blocks.</summary>
public sealed class BlockTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Processes = 3;

    [Fact]
    public async Task No_interval_gives_more_than_a_block_for_each_process_beyond_the_limit()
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
