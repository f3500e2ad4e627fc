using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.RateLimiting;

public sealed class TimedLimitTests(RedisFixture redis) : TimedLimitTestBase, IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Fifty_callers_in_three_processes_never_exceed_a_token_bucket_limit()
    {
        var limit = new TokenBucketLimit { Policy = "crowd-bucket", TokenLimit = 20, TokensPerPeriod = 100 };
        var crowd = await Crowd.RunAsync(redis.ConnectionString, limit, s_run);
        var wanted = 20 + (100 * s_run.TotalSeconds);
        // Checks the total only approximately. If a busy machine pauses the callers, the bucket fills up and further tokens are lost.
        Assert.InRange(crowd.Permits.Count, 20, 20 + (100 * crowd.Took.TotalSeconds));
        Assert.True(crowd.Refused > 0, "no request exceeded the limit");
        foreach (var time in new[] { 10, 100, 500, 1000 }.Select(t => TimeSpan.FromMilliseconds(t)))
        {
            Assert.InRange(crowd.MostWithin(time), 0, 20 + (100 * time.TotalSeconds));
        }
    }

    [Fact]
    public async Task Fifty_callers_in_three_processes_never_exceed_a_sliding_window_limit()
    {
        var limit = new SlidingWindowLimit { Policy = "crowd-sliding", PermitLimit = 50, Window = TimeSpan.FromMilliseconds(500) };
        var crowd = await Crowd.RunAsync(redis.ConnectionString, limit, s_run);
        Assert.InRange(crowd.MostWithin(limit.Window), 25, 50);
        // The total may be lower than the maximum, because callers need some time before their next request.
        Assert.InRange(crowd.Permits.Count, 50, 50 * (Math.Ceiling(crowd.Took / limit.Window) + 1));
        Assert.True(crowd.Refused > 0, "no request exceeded the limit");
    }

    [Fact]
    public async Task Fifty_callers_in_three_processes_never_exceed_a_fixed_window_limit()
    {
        var limit = new FixedWindowLimit { Policy = "crowd-fixed", PermitLimit = 50, Window = TimeSpan.FromMilliseconds(500) };
        var crowd = await Crowd.RunAsync(redis.ConnectionString, limit, s_run);
        Assert.InRange(crowd.Permits.Count, 50, 50 * Math.Ceiling(crowd.Took / limit.Window));
        Assert.InRange(crowd.MostWithin(limit.Window), 25, 100);
        Assert.True(crowd.Refused > 0, "no request exceeded the limit");
    }

    [Fact]
    public async Task Weighted_request_consumes_as_many_permits_as_its_weight()
    {
        var limit = new TokenBucketLimit { Policy = "crowd-weights", TokenLimit = 20, TokensPerPeriod = 100 };
        var crowd = await Crowd.RunAsync(redis.ConnectionString, limit, s_run, weight: 10);
        Assert.InRange(crowd.Permits.Count, 19, (20 + (100 * crowd.Took.TotalSeconds)) / 10);
    }
}
