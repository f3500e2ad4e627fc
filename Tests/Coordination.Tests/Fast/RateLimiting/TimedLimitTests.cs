using System.Threading.RateLimiting;
using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Fast.RateLimiting;

public sealed class TimedLimitTests(RedisFixture redis) : TimedLimitTestBase, IClassFixture<RedisFixture>
{
    [Fact]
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
            Assert.All(await Task.WhenAll(calls), reply => Assert.Equal(10 - round, TimedRateLimiter.DecisionOf(reply).Remaining));
        }
    }

    [Theory]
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
    public async Task Requesting_more_permits_than_the_limit_throws()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(new FixedWindowLimit { Policy = "too-many", PermitLimit = 5, Window = s_run }, "x");
        Assert.Equal("permitCount", (await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => limiter.AcquireAsync(6).AsTask())).ParamName);
        Assert.Throws<ArgumentOutOfRangeException>(() => limiter.AttemptAcquire(6));
    }

    [Fact]
    public async Task Already_cancelled_call_consumes_no_permits()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(new FixedWindowLimit { Policy = "cancelled", PermitLimit = 5, Window = s_run }, "x");
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => limiter.AcquireAsync(1, new CancellationToken(true)).AsTask());
        Assert.Empty(await client.KeysOfLimitsAsync("cancelled"));
    }
}
