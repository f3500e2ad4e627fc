using System.Threading.RateLimiting;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.RateLimiting;

/// <summary>Tests a new version of an application that changes a policy's options while Redis still contains the old state.</summary>
public sealed class ChangedLimitTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_minute = TimeSpan.FromMinutes(1);

    /// <summary>Gets two versions of each limit, and the maximum wait in seconds once all permits are used.</summary>
    public static TheoryData<TimedRateLimit, TimedRateLimit, int> Changes => new()
    {
        { Bucket(10, 3600, TimeSpan.FromHours(1)), Bucket(10, 1, TimeSpan.FromSeconds(1)), 1 },
        { Bucket(1000, 1, s_minute), Bucket(10, 1, s_minute), 60 },
        { Bucket(10, 1, TimeSpan.FromSeconds(1)), Bucket(10, 1, TimeSpan.FromHours(1)), 3600 },
        { Fixed(10, s_minute), Fixed(10, s_minute * 10), 600 },
        { Fixed(100, s_minute), Fixed(10, s_minute), 60 },
        { Sliding(10, s_minute, 100), Sliding(10, s_minute, 50), 62 },
        { Sliding(10, s_minute, 100), Sliding(10, s_minute * 2, 200), 121 },
        { Sliding(10, s_minute, 100), Sliding(10, s_minute * 2, 100), 122 },
        { Sliding(100, s_minute, 10), Sliding(10, s_minute, 1000), 67 },
    };

    [Theory]
    [MemberData(nameof(Changes), DisableDiscoveryEnumeration = true)]
    public async Task Used_permits_stay_counted_after_a_limit_change_and_replenish_on_time(
        TimedRateLimit one, TimedRateLimit other, int longest)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        foreach (var (old, changed) in new[] { (one, other), (other, one) })
        {
            var partition = Guid.NewGuid().ToString("N");
            await using var before = client.Limiters.Create(old.Patient(), partition);
            await using var after = client.Limiters.Create(changed.Patient(), partition);
            using var burst = await before.AcquireAsync(old.MaxPermits);
            Assert.True(burst.IsAcquired);
            var wanted = Math.Max(1, changed.MaxPermits - old.MaxPermits + 1);
            using var refused = await after.AcquireAsync(wanted);
            Assert.False(refused.IsAcquired);
            Assert.True(refused.TryGetMetadata(MetadataName.RetryAfter, out var wait));
            Assert.InRange(wait, TimeSpan.FromMicroseconds(1), TimeSpan.FromSeconds(longest));
            // The state must not expire while it still affects the new limit.
            var key = Assert.Single(await client.KeysOfLimitsAsync(old.Policy), k => k.Contains(partition, StringComparison.Ordinal));
            Assert.True(await client.Database.KeyTimeToLiveAsync(key) >= wait - TimeSpan.FromSeconds(1));
        }
    }

    [Fact]
    public async Task Processes_with_different_limit_settings_share_one_usage_counter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var high = client.Limiters.Create(Bucket(1000, 1, TimeSpan.FromHours(1)).Patient(), "mixed");
        await using var low = client.Limiters.Create(Bucket(10, 1, TimeSpan.FromHours(1)).Patient(), "mixed");
        Assert.True((await high.AcquireAsync(500)).IsAcquired);
        Assert.False((await low.AcquireAsync(1)).IsAcquired);
        Assert.False((await high.AcquireAsync(501)).IsAcquired);
        Assert.True((await high.AcquireAsync(500)).IsAcquired);
    }

    [Fact]
    public async Task Limit_is_still_enforced_in_Redis_after_a_policy_changes_its_algorithm()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        foreach (var limit in new RedisRateLimit[]
        {
            Bucket(10, 1, s_minute), Fixed(10, s_minute), Sliding(10, s_minute, 10),
            new ConcurrencyLimit { Policy = "kind", PermitLimit = 10 },
        })
        {
            await using var limiter = client.Limiters.Create(limit.Patient() with { Policy = "kind" }, "x");
            using var lease = await limiter.AcquireAsync(10);
            Assert.True(lease.IsAcquired);
            Assert.True(lease.TryGetMetadata(RateLimitMetadata.Status, out var status));
            Assert.Equal(RateLimitSource.Redis, status!.Source);
        }
    }

    private static TokenBucketLimit Bucket(int limit, int tokens, TimeSpan period)
        => new() { Policy = "changed", TokenLimit = limit, TokensPerPeriod = tokens, ReplenishmentPeriod = period };

    private static FixedWindowLimit Fixed(int limit, TimeSpan window) => new() { Policy = "changed", PermitLimit = limit, Window = window };

    private static SlidingWindowLimit Sliding(int limit, TimeSpan window, int segments)
        => new() { Policy = "changed", PermitLimit = limit, Window = window, Segments = segments };
}
