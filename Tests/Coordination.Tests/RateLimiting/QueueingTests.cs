using System.Collections.Concurrent;
using System.Threading.RateLimiting;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.RateLimiting;

/// <summary>Tests callers that wait until permits are replenished.</summary>
public sealed class QueueingTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    private static TokenBucketLimit Bucket(string policy, int queue = 100)
        => new TokenBucketLimit
        {
            Policy = policy, TokenLimit = 1, TokensPerPeriod = 1, ReplenishmentPeriod = TimeSpan.FromSeconds(1),
            QueueLimit = queue,
        }.Patient();

    public static TheoryData<TimedRateLimit> Kinds => new()
    {
        Bucket("wait-bucket"),
        new FixedWindowLimit { Policy = "wait-fixed", PermitLimit = 1, Window = TimeSpan.FromSeconds(1), QueueLimit = 100 }.Patient(),
        new SlidingWindowLimit { Policy = "wait-sliding", PermitLimit = 1, Window = TimeSpan.FromSeconds(1), QueueLimit = 100 }.Patient(),
    };

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Waiters_get_permits_in_arrival_order_without_polling(TimedRateLimit limit)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(limit, "x");
        var clock = new WallClock();
        using var first = await limiter.AcquireAsync();
        Assert.True(first.IsAcquired);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        var order = new ConcurrentQueue<int>();
        var waiting = Enumerable.Range(0, 3).Select(i => TakeAsync(limiter, i, order)).ToList();
        await Eventually.TrueAsync(() => limiter.GetStatistics()!.CurrentQueuedCount > 0, "the callers are queued");

        await Task.WhenAll(waiting).WaitAsync(s_bound);

        Assert.Equal(Enumerable.Range(0, 3), order);
        Assert.True(clock.Elapsed > TimeSpan.FromSeconds(2.9), $"{clock.Elapsed}");
        // One call for each permit, one call that finds no permit, and a few calls because the timer may fire slightly too early.
        Assert.InRange(await client.CallsAsync("evalsha"), 3, 12);
        Assert.Equal(0, limiter.GetStatistics()!.CurrentQueuedCount);
        Assert.Equal(4, limiter.GetStatistics()!.TotalSuccessfulLeases);
    }

    [Fact]
    public async Task Full_queue_rejects_a_new_caller()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(Slow("full"), "x");
        using var first = await limiter.AcquireAsync(2);
        var waiting = limiter.AcquireAsync(2).AsTask();
        await QueuedAsync(limiter, 2);
        using var refused = await limiter.AcquireAsync();
        Assert.False(refused.IsAcquired);
        Assert.True(refused.TryGetMetadata(MetadataName.RetryAfter, out var retryAfter));
        Assert.Equal(TimeSpan.FromMinutes(5), retryAfter);
        Assert.False(waiting.IsCompleted);
    }

    [Fact]
    public async Task Cancelled_caller_leaves_the_queue_and_returns_its_reservation()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(Bucket("withdrawn") with { ReplenishmentPeriod = TimeSpan.FromSeconds(2) }, "x");
        using var first = await limiter.AcquireAsync();
        using var cancel = new CancellationTokenSource();
        var cancelled = limiter.AcquireAsync(1, cancel.Token).AsTask();
        await QueuedAsync(limiter, 1);
        var next = limiter.AcquireAsync().AsTask();
        await QueuedAsync(limiter, 2);
        await cancel.CancelAsync();
        var e = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled.WaitAsync(s_bound));
        Assert.Equal(cancel.Token, e.CancellationToken);

        using var lease = await next.WaitAsync(s_bound);
        Assert.True(lease.IsAcquired);
        using var again = new CancellationTokenSource();
        var alone = limiter.AcquireAsync(1, again.Token).AsTask();
        await Eventually.TrueAsync(async () => await DebtAsync(client, "withdrawn") > 1, "the caller has reserved permits");
        await again.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => alone.WaitAsync(s_bound));
        await Eventually.TrueAsync(async () => await DebtAsync(client, "withdrawn") <= 1, "the reserved permits are returned");
    }

    [Fact]
    public async Task Wait_in_the_queue_is_bounded()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(Slow("timeout") with { QueueTimeout = TimeSpan.FromMilliseconds(300) }, "x");
        using var first = await limiter.AcquireAsync(2);
        using var lease = await limiter.AcquireAsync().AsTask().WaitAsync(s_bound);
        Assert.False(lease.IsAcquired);
        Assert.True(lease.TryGetMetadata(MetadataName.RetryAfter, out _));
        Assert.Equal(0, limiter.GetStatistics()!.CurrentQueuedCount);
    }

    [Fact]
    public async Task Disposing_a_limiter_rejects_its_waiters()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var limiter = client.Limiters.Create(Slow("disposed"), "x");
        using var first = await limiter.AcquireAsync(2);
        var waiting = limiter.AcquireAsync().AsTask();
        await QueuedAsync(limiter, 1);
        Assert.Null(limiter.IdleDuration);
        await limiter.DisposeAsync();
        using var lease = await waiting.WaitAsync(s_bound);
        Assert.False(lease.IsAcquired);
        await Assert.ThrowsAsync<ObjectDisposedException>(() => limiter.AcquireAsync().AsTask());
    }

    [Fact]
    public async Task Waiters_in_two_processes_take_turns_and_never_exceed_the_limit()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var limit = Bucket("shared") with { ReplenishmentPeriod = TimeSpan.FromMilliseconds(100) };
        await using var first = one.Limiters.Create(limit, "x");
        await using var second = other.Limiters.Create(limit, "x");
        var clock = new WallClock();
        var order = new ConcurrentQueue<int>();
        await Task.WhenAll(Enumerable.Range(0, 20).Select(i => TakeAsync(i % 2 == 0 ? first : second, i % 2, order))).WaitAsync(s_bound);
        Assert.True(clock.Elapsed > TimeSpan.FromMilliseconds(100 * 19 * 0.98), $"{clock.Elapsed}");
        // Neither process may receive all permits while the other one also has waiters.
        Assert.InRange(order.Take(10).Count(process => process == 0), 1, 9);
    }

    [Fact]
    public async Task Callers_that_want_no_permits_count_towards_the_queue_limit()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(Slow("none") with { QueueLimit = 1 }, "x");
        using var all = await limiter.AcquireAsync(2);

        var first = await Task.WhenAny(limiter.AcquireAsync(0).AsTask(), limiter.AcquireAsync(0).AsTask()).WaitAsync(s_bound);

        Assert.False((await first).IsAcquired);
        Assert.Equal(1, limiter.GetStatistics()!.CurrentQueuedCount);
    }

    private static FixedWindowLimit Slow(string policy)
        => new FixedWindowLimit
        {
            Policy = policy, PermitLimit = 2, Window = TimeSpan.FromMinutes(5), QueueLimit = 2, QueueTimeout = s_bound * 4,
        }.Patient();

    private static async Task<double> DebtAsync(TestClient client, string policy)
    {
        var clock = new ScriptClock(client.Database, Bucket(policy) with { ReplenishmentPeriod = TimeSpan.FromSeconds(2) },
            $"ratelimit:{policy}:{{x}}:token-bucket");
        var now = (long)((await client.Shard.Server.TimeAsync()) - DateTime.UnixEpoch).TotalMicroseconds;
        return clock.Ask(now, 0).Reset / 2_000_000.0;
    }

    private static Task QueuedAsync(RateLimiter limiter, int permits)
        => Eventually.TrueAsync(() => limiter.GetStatistics()!.CurrentQueuedCount == permits, $"{permits} are queued");

    private static async Task TakeAsync(RateLimiter limiter, int number, ConcurrentQueue<int> order)
    {
        using var lease = await limiter.AcquireAsync();
        Assert.True(lease.IsAcquired);
        order.Enqueue(number);
    }
}
