using System.Collections.Concurrent;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

[Trait("Speed", "Long")]
public sealed class LeaseFailoverTests(SentinelFixture redis) : IClassFixture<SentinelFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(90);

    [Fact]
    public async Task All_contenders_survive_a_failover_and_fencing_tokens_keep_increasing()
    {
        const int Contenders = 20;
        var options = new LeaseOptions { Ttl = TimeSpan.FromSeconds(5), WaitTimeout = s_bound };
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        // Compares only tokens from before and after the failover. During the failover, the token of a lost lease may be recorded late.
        var before = new ConcurrentQueue<long>();
        var after = new ConcurrentQueue<long>();
        var wins = new int[Contenders];
        var failedOver = false;
        using var enough = new CancellationTokenSource();
        var contending = Enumerable.Range(0, Contenders).Select(i => Task.Run(async () =>
        {
            while (!enough.IsCancellationRequested)
            {
                try
                {
                    await using var lease = await (i % 2 == 0 ? one : other).Leases.AcquireAsync("failover:contended", options);
                    (Volatile.Read(ref failedOver) ? after : before).Enqueue(lease.FencingToken);
                    if (Volatile.Read(ref failedOver))
                    {
                        wins[i]++;
                    }
                }
                catch (Exception e) when (e is (RedisException or TimeoutException) and not LeaseNotAcquiredException)
                {
                    // A new attempt to acquire the lease fails while Redis is unavailable. Clients that are already waiting continue to
                    // wait.
                }
            }
        })).ToList();
        await Eventually.TrueAsync(() => before.Count > 200, "the clients are waiting for the lease");

        var primary = await redis.Redis.CurrentPrimaryAsync();
        redis.Redis[primary].Kill();
        await redis.Redis.WaitForPrimaryOtherThanAsync(primary);
        var highest = before.Max();
        Volatile.Write(ref failedOver, true);

        await Eventually.TrueAsync(() => Array.TrueForAll(wins, w => w > 1), "every client acquires the lease again", s_bound);
        await enough.CancelAsync();
        await Task.WhenAll(contending).WaitAsync(s_bound);
        Assert.True(after.Min() > highest, $"{after.Min()} after {highest}");
        Assert.Equal(after.Order(), after);
        await Eventually.TrueAsync(
            async () => !await one.Database.KeyExistsAsync("failover:contended:{default}") && await one.QueuedAsync("failover:contended") == 0,
            "no keys are left");
    }
}
