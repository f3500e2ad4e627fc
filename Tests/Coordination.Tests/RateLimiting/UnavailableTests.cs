using System.Threading.RateLimiting;
using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Coordination.Tests.RateLimiting;

/// <summary>Tests limits while the server is killed, suspended and restarted.</summary>
public sealed class UnavailableTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private static readonly TimeSpan s_decision = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private RedisProcess Server => redis.Redis[redis.Redis.Topology.Primary];

    public static TheoryData<string> Kinds => [nameof(TokenBucketLimit), nameof(FixedWindowLimit), nameof(SlidingWindowLimit),
        nameof(ConcurrencyLimit)];

    public async ValueTask InitializeAsync()
    {
        Server.Thaw();
        await Server.StartAsync();
    }

    public ValueTask DisposeAsync()
    {
        Server.Thaw();
        return ValueTask.CompletedTask;
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Each_process_uses_a_local_share_of_the_limit_until_Redis_is_available_again(string kind)
    {
        await using var client = await ConnectAsync();
        await using var limiter = client.Limiters.Create(Limit(kind, "killed") with { LocalShare = 0.4 }, "x");
        (await UntilRedisDecidesAsync(limiter)).Dispose();
        Server.Kill();

        var leases = new List<RateLimitLease>();
        for (var i = 0; i < 10; i++)
        {
            leases.Add(await limiter.AcquireAsync().AsTask().WaitAsync(s_bound));
        }
        Assert.All(leases, l => Assert.Equal(RateLimitSource.Local, Status(l).Source));
        Assert.All(leases, l => Assert.Equal(4, Status(l).Limit));
        Assert.Equal(4, leases.Count(l => l.IsAcquired));
        // Requests more permits than the limiter may grant without Redis.
        using var heavy = await limiter.AcquireAsync(5);
        Assert.False(heavy.IsAcquired);
        leases.ForEach(l => l.Dispose());

        await Server.StartAsync();
        (await UntilRedisDecidesAsync(limiter)).Dispose();
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task New_limiter_does_not_reset_the_local_share_during_an_outage(string kind)
    {
        await using var client = await ConnectAsync();
        Server.Kill();
        var permitted = new List<RateLimitLease>();
        for (var i = 0; i < 3; i++)
        {
            // .NET also disposes the limiter of an idle partition and creates a new one later.
            await using var limiter = client.Limiters.Create(Limit(kind, "disposed"), "x");
            for (var j = 0; j < 5; j++)
            {
                var lease = await limiter.AcquireAsync().AsTask().WaitAsync(s_bound);
                if (lease.IsAcquired)
                {
                    permitted.Add(lease);
                }
            }
        }
        Assert.Equal(5, permitted.Count);
        permitted.ForEach(l => l.Dispose());
    }

    [Fact]
    public async Task Local_token_bucket_refills_steadily_however_its_rate_is_expressed()
    {
        await using var client = await ConnectAsync();
        Server.Kill();
        await using var limiter = client.Limiters.Create(
            new TokenBucketLimit
            {
                Policy = "steady", TokenLimit = 2, TokensPerPeriod = 7200, ReplenishmentPeriod = TimeSpan.FromHours(1),
                DecisionTimeout = s_decision,
            },
            "x");
        using var first = await limiter.AcquireAsync();
        Assert.True(first.IsAcquired);
        await Eventually.TrueAsync(async () =>
        {
            using var next = await limiter.AcquireAsync();
            return next.IsAcquired;
        }, "the permit is available again after one second, not after an hour");
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Only_an_occasional_call_waits_for_Redis_while_it_is_unresponsive(string kind)
    {
        await using var client = await ConnectAsync();
        await using var limiter = client.Limiters.Create(
            Limit(kind, "frozen") with { WhenUnavailable = UnavailableBehavior.Refuse, QueueLimit = 5 }, "x");
        (await UntilRedisDecidesAsync(limiter)).Dispose();
        Server.Freeze();

        using (var refused = await limiter.AcquireAsync().AsTask().WaitAsync(s_bound))
        {
            Assert.False(refused.IsAcquired);
            Assert.Equal(RateLimitSource.Unavailable, Status(refused).Source);
            Assert.True(refused.TryGetMetadata(MetadataName.RetryAfter, out var after));
            Assert.InRange(after, TimeSpan.FromMilliseconds(1), TimeSpan.FromSeconds(1));
        }
        // The test fails if each of these decisions waits for the timeout.
        await Task.Run(async () =>
        {
            for (var i = 0; i < 200; i++)
            {
                using var refused = await limiter.AcquireAsync();
                Assert.False(refused.IsAcquired);
            }
        }).WaitAsync(s_bound);
        Server.Thaw();
        (await UntilRedisDecidesAsync(limiter)).Dispose();
    }

    [Fact]
    public async Task Caller_cancelled_during_an_outage_gets_a_cancellation_and_no_other_error()
    {
        await using var client = await ConnectAsync();
        await using var limiter = client.Limiters.Create(
            Limit(nameof(TokenBucketLimit), "gone") with { DecisionTimeout = TimeSpan.FromSeconds(5) }, "x");
        (await UntilRedisDecidesAsync(limiter)).Dispose();
        Server.Freeze();
        using var cancel = new CancellationTokenSource();
        var asking = limiter.AcquireAsync(1, cancel.Token).AsTask();
        await cancel.CancelAsync();
        var e = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => asking.WaitAsync(s_bound));
        Assert.Equal(cancel.Token, e.CancellationToken);
        Server.Thaw();
        // A cancelled request must not make the limiter consider the server unavailable.
        using var next = await limiter.AcquireAsync();
        Assert.Equal(RateLimitSource.Redis, Status(next).Source);
    }

    [Fact]
    public async Task Queued_callers_fall_back_to_the_local_limit_during_an_outage()
    {
        await using var client = await ConnectAsync();
        // When Redis dies, the first caller may get a local decision at once, and the next one only after DecisionTimeout.
        // The window is longer than that timeout, so both decisions count against the same window.
        var limit = new FixedWindowLimit
        {
            Policy = "waiting",
            PermitLimit = 10,
            Window = TimeSpan.FromSeconds(10),
            DecisionTimeout = TimeSpan.FromSeconds(5),
            QueueLimit = 20,
        };
        await using var limiter = client.Limiters.Create(limit, "x");
        (await UntilRedisDecidesAsync(limiter)).Dispose();
        using var all = await limiter.AcquireAsync((int)limiter.GetStatistics()!.CurrentAvailablePermits);
        var waiting = Enumerable.Range(0, 10).Select(_ => limiter.AcquireAsync().AsTask()).ToList();
        await Eventually.TrueAsync(() => limiter.GetStatistics()!.CurrentQueuedCount == 10, "the callers are queued");
        Server.Kill();
        var leases = await Task.WhenAll(waiting).WaitAsync(TimeSpan.FromSeconds(30));
        Assert.All(leases, l => Assert.Equal(RateLimitSource.Local, Status(l).Source));
        Assert.Equal(5, leases.Count(l => l.IsAcquired));
    }

    private static RedisRateLimit Limit(string kind, string name)
    {
        var policy = $"{name}-{kind}";
        RedisRateLimit limit = kind switch
        {
            nameof(TokenBucketLimit) => new TokenBucketLimit
            {
                Policy = policy, TokenLimit = 10, TokensPerPeriod = 10, ReplenishmentPeriod = TimeSpan.FromMinutes(10),
            },
            nameof(FixedWindowLimit) => new FixedWindowLimit { Policy = policy, PermitLimit = 10, Window = TimeSpan.FromMinutes(10) },
            nameof(SlidingWindowLimit) => new SlidingWindowLimit { Policy = policy, PermitLimit = 10, Window = TimeSpan.FromMinutes(10) },
            _ => new ConcurrencyLimit { Policy = policy, PermitLimit = 10 },
        };
        return limit with { DecisionTimeout = s_decision };
    }

    /// <summary>Waits until decisions come from Redis again. On a busy machine, the first decision may time out.</summary>
    private static async Task<RateLimitLease> UntilRedisDecidesAsync(RateLimiter limiter)
    {
        RateLimitLease? lease = null;
        await Eventually.TrueAsync(async () =>
        {
            lease = await limiter.AcquireAsync(0);
            return Status(lease).Source == RateLimitSource.Redis;
        }, "Redis decides");
        return lease!;
    }

    /// <summary>
    /// Connects with a command timeout that exceeds the test's time limit, so that only the limit itself can end a decision in time.
    /// </summary>
    private Task<TestClient> ConnectAsync() => TestClient.ConnectAsync(redis.ConnectionString, configure: o => o.AsyncTimeout = 300_000);

    private static RateLimitStatus Status(RateLimitLease lease)
    {
        Assert.True(lease.TryGetMetadata(RateLimitMetadata.Status, out var status));
        return status!;
    }
}
