using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.RateLimiting;

public sealed class ConcurrencyLimitTests(RedisFixture redis) : ConcurrencyLimitTestBase, IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Waiter_leaves_the_queue_when_it_is_cancelled_or_times_out()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var limit = Limited("left", 2, 3);
        await using var limiter = client.Limiters.Create(limit, "x");
        var held = await limiter.AcquireAsync(2);
        using var cancel = new CancellationTokenSource();
        // The first waiter requests more permits than will be available, so it blocks the second one.
        var cancelled = limiter.AcquireAsync(2, cancel.Token).AsTask();
        await QueuedAsync(client, "left", 1);
        var next = limiter.AcquireAsync().AsTask();
        await QueuedAsync(client, "left", 2);
        using var full = await limiter.AcquireAsync();
        Assert.False(full.IsAcquired);
        await cancel.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled.WaitAsync(s_bound));
        await QueuedAsync(client, "left", 1);

        await using var impatient = client.Limiters.Create(limit with { QueueTimeout = TimeSpan.FromMilliseconds(300) }, "x");
        using var refused = await impatient.AcquireAsync().AsTask().WaitAsync(s_bound);
        Assert.False(refused.IsAcquired);

        held.Dispose();
        (await next.WaitAsync(s_bound)).Dispose();
        await NothingIsLeftAsync(client, "left");
    }

    [Fact]
    public async Task Held_permits_are_renewed_and_those_of_a_dead_process_expire()
    {
        var ttl = TimeSpan.FromSeconds(4);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(Limited("died", 3, 10) with { LeaseTtl = ttl }, "x");
        await using var puppet = PuppetProcess.Start("permits", [redis.ConnectionString, "died", "3", "2", $"{ttl.TotalMilliseconds}"]);
        await puppet.WaitForOutputAsync("holding");
        using var own = await limiter.AcquireAsync();
        Assert.True(own.IsAcquired);
        var waiting = limiter.AcquireAsync(2).AsTask();
        await QueuedAsync(client, "died", 1);
        var ends = await EndsAsync();
        await Eventually.TrueAsync(async () => ends.Zip(await EndsAsync()).All(e => e.First < e.Second),
            "both holders renew their permits");
        Assert.False(waiting.IsCompleted);

        puppet.Kill();

        using var next = await waiting.WaitAsync(s_bound);
        Assert.True(next.IsAcquired);
        using var none = await client.Limiters.Create(Limited("died", 3), "x").AcquireAsync(1);
        Assert.False(none.IsAcquired);

        async Task<double[]> EndsAsync() => [.. (await client.Database.SortedSetRangeByRankWithScoresAsync(
            "ratelimit:died:{x}:concurrency:holders")).OrderBy(h => h.Element).Select(h => h.Score)];
    }
}
