using System.Threading.RateLimiting;
using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.RateLimiting;

public sealed class TimedLimitTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_run = TimeSpan.FromSeconds(2);

    public static TheoryData<TimedRateLimit> Kinds => new()
    {
        new TokenBucketLimit { Policy = "kind-bucket", TokenLimit = 5, TokensPerPeriod = 5, ReplenishmentPeriod = TimeSpan.FromMinutes(1) },
        new FixedWindowLimit { Policy = "kind-fixed", PermitLimit = 5, Window = TimeSpan.FromMinutes(1) },
        new SlidingWindowLimit { Policy = "kind-sliding", PermitLimit = 5, Window = TimeSpan.FromMinutes(1) },
    };

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Corrupt_key_fails_only_its_own_call_in_a_batch()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var limit = new FixedWindowLimit { Policy = "corrupt", PermitLimit = 10, Window = TimeSpan.FromHours(1) };
        var group = new ScriptGroup(limit.Script);
        await client.Database.HashSetAsync("corrupt:7", "a", "b");

        for (var round = 1; round <= 10; round++)
        {
            var calls = Enumerable.Range(0, 20)
                .Select(i => group.CallAsync(client.Deployment, [$"corrupt:{i}"], limit.Arguments(1, "")).AsTask()).ToList();

            var thrown = await Assert.ThrowsAsync<RedisServerException>(() => calls[7]);
            Assert.Equal(RedisErrorKind.WrongType, thrown.Kind);
            calls.RemoveAt(7);
            Assert.All(await Task.WhenAll(calls), reply => Assert.Equal(10 - round, RateLimitDecision.Read(reply).Remaining));
        }
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [MemberData(nameof(Kinds))]
    public async Task Acquiring_zero_permits_reports_availability_and_consumes_nothing(TimedRateLimit limit)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(limit.Patient(), "none");
        for (var i = 0; i < 3; i++)
        {
            using var none = await limiter.AcquireAsync(0);
            Assert.True(none.IsAcquired);
            Assert.Equal(5, Status(none).Remaining);
        }
        Assert.DoesNotContain(await client.KeysOfLimitsAsync(limit.Policy), key => key.Contains("{none}", StringComparison.Ordinal));
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [MemberData(nameof(Kinds))]
    public async Task AttemptAcquire_consumes_nothing_and_repeated_rejections_are_cached_locally(TimedRateLimit limit)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // The clock is frozen, so the limiter's cached rejection never expires.
        await using var limiters = new RedisRateLimiters(client.Deployment, new FakeTimeProvider());
        await using var limiter = limiters.Create(limit, "attempt");
        Assert.False(limiter.AttemptAcquire(5).IsAcquired);
        Assert.True((await limiter.AcquireAsync(5)).IsAcquired);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        for (var i = 0; i < 20; i++)
        {
            using var refused = await limiter.AcquireAsync();
            Assert.False(refused.IsAcquired);
            Assert.True(refused.TryGetMetadata(MetadataName.RetryAfter, out _));
        }
        Assert.Equal(1, await client.CallsAsync("evalsha"));
        Assert.Equal(20, limiter.GetStatistics()!.TotalFailedLeases);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Requesting_more_permits_than_the_limit_throws()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(new FixedWindowLimit { Policy = "too-many", PermitLimit = 5, Window = s_run }, "x");
        Assert.Equal("permitCount", (await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => limiter.AcquireAsync(6).AsTask())).ParamName);
        Assert.Throws<ArgumentOutOfRangeException>(() => limiter.AttemptAcquire(6));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Already_cancelled_call_consumes_no_permits()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(new FixedWindowLimit { Policy = "cancelled", PermitLimit = 5, Window = s_run }, "x");
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => limiter.AcquireAsync(1, new CancellationToken(true)).AsTask());
        Assert.Empty(await client.KeysOfLimitsAsync("cancelled"));
    }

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

    [Fact]
    [Trait("Speed", "Long")]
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
    [Trait("Speed", "Long")]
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
    [Trait("Speed", "Long")]
    public async Task Fifty_callers_in_three_processes_never_exceed_a_fixed_window_limit()
    {
        var limit = new FixedWindowLimit { Policy = "crowd-fixed", PermitLimit = 50, Window = TimeSpan.FromMilliseconds(500) };
        var crowd = await Crowd.RunAsync(redis.ConnectionString, limit, s_run);
        Assert.InRange(crowd.Permits.Count, 50, 50 * Math.Ceiling(crowd.Took / limit.Window));
        Assert.InRange(crowd.MostWithin(limit.Window), 25, 100);
        Assert.True(crowd.Refused > 0, "no request exceeded the limit");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Weighted_request_consumes_as_many_permits_as_its_weight()
    {
        var limit = new TokenBucketLimit { Policy = "crowd-weights", TokenLimit = 20, TokensPerPeriod = 100 };
        var crowd = await Crowd.RunAsync(redis.ConnectionString, limit, s_run, weight: 10);
        Assert.InRange(crowd.Permits.Count, 19, (20 + (100 * crowd.Took.TotalSeconds)) / 10);
    }

    [Fact]
    public async Task Corrupt_key_of_one_partition_does_not_lift_the_limit_of_another()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var limit = new FixedWindowLimit { Policy = "isolated", PermitLimit = 2, Window = TimeSpan.FromHours(1) }.Patient();
        await client.Database.ListLeftPushAsync("ratelimit:isolated:{corrupt}:fixed-window", "x");
        await using var corrupt = client.Limiters.Create(limit, "corrupt");
        await using var healthy = client.Limiters.Create(limit, "healthy");
        using var all = await healthy.AcquireAsync(2);

        using var local = await corrupt.AcquireAsync();
        using var refused = await healthy.AcquireAsync();

        Assert.Equal(RateLimitSource.Local, Status(local).Source);
        Assert.False(refused.IsAcquired);
    }

    private static RateLimitStatus Status(RateLimitLease lease)
    {
        Assert.True(lease.TryGetMetadata(RateLimitMetadata.Status, out var status));
        return status!;
    }
}
