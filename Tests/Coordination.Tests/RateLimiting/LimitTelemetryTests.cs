using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.RateLimiting;

public sealed class LimitTelemetryTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    public async ValueTask InitializeAsync() => await redis.Redis[redis.Redis.Topology.Primary].StartAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Decisions_and_waits_are_counted_by_policy_and_never_by_partition()
    {
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var limit = new FixedWindowLimit { Policy = "counted", PermitLimit = 1, Window = TimeSpan.FromSeconds(3), QueueLimit = 1 };
        await using var limiter = client.Limiters.Create(limit.Patient(), "somebody");
        using var first = await limiter.AcquireAsync();
        var waiting = limiter.AcquireAsync().AsTask();
        await Eventually.TrueAsync(() => limiter.GetStatistics()!.CurrentQueuedCount == 1, "the caller is queued");
        using var refused = await limiter.AcquireAsync();
        using var second = await waiting.WaitAsync(TimeSpan.FromSeconds(30));
        Assert.True(second.IsAcquired);
        Assert.False(refused.IsAcquired);

        redis.Redis[redis.Redis.Topology.Primary].Kill();
        using var without = await limiter.AcquireAsync();
        Assert.True(without.IsAcquired);

        Assert.Equal(["permitted redis", "rejected redis", "permitted redis", "permitted local"],
            Of("redis.ratelimit.decisions").Select(t => $"{t["redis.ratelimit.outcome"]} {t["redis.ratelimit.source"]}"));
        Assert.DoesNotContain(telemetry.With("counted").SelectMany(m => m.Tags),
            t => $"{t.Value}".Contains("somebody", StringComparison.Ordinal));

        IEnumerable<Dictionary<string, object?>> Of(string instrument)
            => telemetry.With("counted").Where(m => m.Name == instrument).Select(m => m.Tags.ToDictionary(t => t.Key, t => t.Value));
    }
}
