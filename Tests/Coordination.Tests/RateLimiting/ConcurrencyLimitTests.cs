using System.Collections.Concurrent;
using System.Threading.RateLimiting;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.RateLimiting;

public sealed class ConcurrencyLimitTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    [Fact]
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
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

    private static ConcurrencyLimit Limited(string policy, int permits, int queue = 0)
        => new ConcurrencyLimit
        {
            Policy = policy, PermitLimit = permits, QueueLimit = queue, QueueTimeout = TimeSpan.FromMinutes(2),
        }.Patient();

    private static Task QueuedAsync(TestClient client, string policy, int count) => Eventually.TrueAsync(
        async () => await client.Database.ListLengthAsync($"ratelimit:{policy}:{{x}}:concurrency:queue") == count, $"{count} wait");

    private static Task NothingIsLeftAsync(TestClient client, string policy) => Eventually.TrueAsync(
        async () => (await client.KeysOfLimitsAsync(policy)).Count == 0, "no keys are left");
}
