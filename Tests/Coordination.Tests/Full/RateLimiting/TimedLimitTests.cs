using System.Threading.RateLimiting;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.RateLimiting;

public sealed class TimedLimitTests(RedisFixture redis) : TimedLimitTestBase, IClassFixture<RedisFixture>
{
    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Lease_reports_the_remaining_permits_and_the_retry_time(TimedRateLimit limit)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(limit.Patient(), "told");
        using (var first = await limiter.AcquireAsync(2))
        {
            Assert.True(first.IsAcquired);
            Assert.False(first.TryGetMetadata(MetadataName.RetryAfter, out _));
            var status = Status(first);
            Assert.Equal((limit.Policy, 5, 3L), (status.Policy, status.Limit, status.Remaining));
            Assert.Equal(TimeSpan.FromMinutes(1), status.Window);
            Assert.InRange(status.Reset!.Value, TimeSpan.FromSeconds(20), TimeSpan.FromSeconds(61));
            Assert.Contains(RateLimitMetadata.Status.Name, first.MetadataNames);
        }
        using var refused = await limiter.AcquireAsync(4);
        Assert.False(refused.IsAcquired);
        Assert.Equal(3, Status(refused).Remaining);
        Assert.True(refused.TryGetMetadata(MetadataName.RetryAfter, out var after));
        Assert.InRange(after, TimeSpan.FromSeconds(5), TimeSpan.FromSeconds(61));
        using var rest = await limiter.AcquireAsync(3);
        Assert.True(rest.IsAcquired);
        using var none = await limiter.AcquireAsync(0);
        Assert.False(none.IsAcquired);

        var statistics = limiter.GetStatistics()!;
        Assert.Equal((2, 2, 0), (statistics.TotalSuccessfulLeases, statistics.TotalFailedLeases, statistics.CurrentAvailablePermits));
    }

    [Fact]
    public async Task Request_succeeds_at_the_reported_retry_time()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var time = TimeSpan.FromSeconds(4);
        TimedRateLimit[] limits =
        [
            new TokenBucketLimit { Policy = "later-bucket", TokenLimit = 1, TokensPerPeriod = 1, ReplenishmentPeriod = time },
            new FixedWindowLimit { Policy = "later-fixed", PermitLimit = 1, Window = time },
            new SlidingWindowLimit { Policy = "later-sliding", PermitLimit = 1, Window = time },
        ];
        await Task.WhenAll(limits.Select(async limit =>
        {
            await using var limiter = client.Limiters.Create(limit.Patient(), "x");
            using var first = await limiter.AcquireAsync();
            Assert.True(first.IsAcquired);
            using var early = await limiter.AcquireAsync();
            Assert.False(early.IsAcquired);
            Assert.True(early.TryGetMetadata(MetadataName.RetryAfter, out var after));
            await Task.Delay(after + TimeSpan.FromMilliseconds(20));
            using var later = await limiter.AcquireAsync();
            Assert.True(later.IsAcquired, limit.Policy);
        }));
    }
}
