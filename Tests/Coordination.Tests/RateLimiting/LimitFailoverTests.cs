using System.Collections.Concurrent;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.RateLimiting;

[Trait("Speed", "Long")]
public sealed class LimitFailoverTests(SentinelFixture redis, ITestOutputHelper output) : IClassFixture<SentinelFixture>
{
    [Fact]
    public async Task Rate_limiter_survives_a_failover_and_forgets_only_unreplicated_usage()
    {
        const int Limit = 3000;
        var limit = new FixedWindowLimit
        {
            Policy = "failover", PermitLimit = Limit, Window = TimeSpan.FromMinutes(10), WhenUnavailable = UnavailableBehavior.Refuse,
        };
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var first = one.Limiters.Create(limit, "x");
        await using var second = other.Limiters.Create(limit, "x");
        var permitted = 0;
        var refused = 0;
        var sources = new ConcurrentDictionary<RateLimitSource, int>();
        using var enough = new CancellationTokenSource();
        var asking = Enumerable.Range(0, 10).Select(i => Task.Run(async () =>
        {
            while (!enough.IsCancellationRequested)
            {
                using var lease = await (i % 2 == 0 ? first : second).AcquireAsync();
                Assert.True(lease.TryGetMetadata(RateLimitMetadata.Status, out var status));
                sources.AddOrUpdate(status!.Source, 1, static (_, n) => n + 1);
                if (lease.IsAcquired)
                {
                    Interlocked.Increment(ref permitted);
                }
                else if (status.Source == RateLimitSource.Redis)
                {
                    Interlocked.Increment(ref refused);
                }
                await Task.Delay(TimeSpan.FromMilliseconds(lease.IsAcquired ? 1 : 20));
            }
        })).ToList();
        await Eventually.TrueAsync(() => Volatile.Read(ref permitted) > Limit / 10, "requests are permitted");

        var primary = await redis.Redis.CurrentPrimaryAsync();
        redis.Redis[primary].Kill();
        var before = Volatile.Read(ref permitted);
        Assert.True(before < Limit, "the limit was already reached before the failover");
        await redis.Redis.WaitForPrimaryOtherThanAsync(primary);

        await Eventually.TrueAsync(() => Volatile.Read(ref refused) > 100, "the new primary grants the remaining permits and then rejects requests",
            TimeSpan.FromSeconds(60));
        await enough.CancelAsync();
        await Task.WhenAll(asking).WaitAsync(TimeSpan.FromSeconds(30));

        output.WriteLine($"{permitted} of {Limit} requests permitted, {before} of them before the failover; {string.Join(", ", sources)}");
        // The total may be higher than the limit, because the replica had not received all updates. It may be lower, because some callers
        // timed out before they received their permits.
        Assert.InRange(permitted, Limit * 0.9, Limit + before);
        Assert.True(sources.ContainsKey(RateLimitSource.Unavailable), "no decision was made while there was no primary");
    }
}
