using System.Collections.Concurrent;
using System.Threading.RateLimiting;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Fast.RateLimiting;

public sealed class ConcurrencyLimitTests(RedisFixture redis) : ConcurrencyLimitTestBase, IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Weighted_permits_never_exceed_the_concurrency_limit_under_contention()
    {
        const int Limit = 7;
        var clients = await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => TestClient.ConnectAsync(redis.ConnectionString)));
        var limiters = clients.Select(c => c.Limiters.Create(Limited("crowd", Limit, 1000), "x")).ToList();
        var held = 0;
        var counts = new ConcurrentQueue<int>();
        await Task.WhenAll(Enumerable.Range(0, 50).Select(async i =>
        {
            var weight = (i % 3) + 1;
            for (var round = 0; round < 4; round++)
            {
                using var lease = await limiters[i % 3].AcquireAsync(weight);
                Assert.True(lease.IsAcquired);
                counts.Enqueue(Interlocked.Add(ref held, weight));
                await Task.Yield();
                Interlocked.Add(ref held, -weight);
            }
        })).WaitAsync(TimeSpan.FromSeconds(60));
        Assert.InRange(counts.Max(), 3, Limit);
        await NothingIsLeftAsync(clients[0], "crowd");
        foreach (var client in clients)
        {
            await client.Limiters.DisposeAsync();
            await client.DisposeAsync();
        }
    }

    [Fact]
    public async Task Rate_limit_lease_reports_the_remaining_permits_and_is_released_only_once()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(Limited("told", 5), "x");
        var first = await limiter.AcquireAsync(2);
        Assert.True(first.TryGetMetadata(RateLimitMetadata.Status, out var status));
        Assert.Equal(new RateLimitStatus("told", 5, null, 3, null, RateLimitSource.Redis), status);
        using var second = await limiter.AcquireAsync(3);
        Assert.True(second.IsAcquired);
        using var refused = await limiter.AcquireAsync(1);
        Assert.False(refused.IsAcquired);
        using var none = await limiter.AcquireAsync(0);
        Assert.False(none.IsAcquired);
        Assert.Null(limiter.IdleDuration);

        first.Dispose();
        first.Dispose();

        await Eventually.TrueAsync(async () =>
        {
            using var next = await limiter.AcquireAsync(2);
            return next.IsAcquired;
        }, "the permits are available again");
        using var more = await limiter.AcquireAsync(3);
        Assert.False(more.IsAcquired);
    }

    [Fact]
    public async Task Released_permit_wakes_the_next_waiter_in_arrival_order()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        // Without a message, a waiter would not check again before this long TTL has expired.
        var limit = Limited("fifo", 1, 10) with { LeaseTtl = TimeSpan.FromMinutes(10), QueueTimeout = TimeSpan.FromMinutes(10) };
        RateLimiter[] limiters = [one.Limiters.Create(limit, "x"), other.Limiters.Create(limit, "x")];
        var held = await limiters[0].AcquireAsync();
        var waiting = new List<Task<RateLimitLease>>();
        for (var i = 0; i < 4; i++)
        {
            waiting.Add(limiters[i % 2].AcquireAsync().AsTask());
            await QueuedAsync(one, "fifo", i + 1);
        }
        await one.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        for (var i = 0; i < 4; i++)
        {
            held.Dispose();
            held = await waiting[i].WaitAsync(s_bound);
            Assert.True(held.IsAcquired);
            Assert.DoesNotContain(waiting.Skip(i + 1), w => w.IsCompleted);
        }
        held.Dispose();
        await NothingIsLeftAsync(one, "fifo");
        // Each hand-off requires a release, a confirmation, and a check of the hand-off timeout.
        Assert.InRange(await one.CallsAsync("evalsha"), 8, 20);
    }

    [Fact]
    public async Task Waiter_that_needs_more_than_a_lowered_limit_does_not_block_the_queue()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var old = client.Limiters.Create(Limited("lowered", 3, 3), "x");
        await using var lowered = client.Limiters.Create(Limited("lowered", 2, 3), "x");
        var held = await lowered.AcquireAsync();
        var large = old.AcquireAsync(3).AsTask();
        await QueuedAsync(client, "lowered", 1);
        var next = lowered.AcquireAsync().AsTask();
        await QueuedAsync(client, "lowered", 2);
        held.Dispose();
        (await large.WaitAsync(s_bound)).Dispose();
        using var lease = await next.WaitAsync(s_bound);
        Assert.True(lease.IsAcquired);
    }
}
