using System.Threading.RateLimiting;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.RateLimiting;

/// <summary>Tests limiters that request permits from Redis in blocks.</summary>
public sealed class BlockTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Limit = 1000;
    private const int BlockSize = 50;
    private const int Processes = 3;

    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    public static TheoryData<TimedRateLimit> Kinds => new()
    {
        new TokenBucketLimit
        {
            Policy = "block-bucket", TokenLimit = Limit, TokensPerPeriod = 1, ReplenishmentPeriod = s_hour, BlockSize = BlockSize,
        },
        new FixedWindowLimit { Policy = "block-fixed", PermitLimit = Limit, Window = s_hour, BlockSize = BlockSize },
        new SlidingWindowLimit { Policy = "block-sliding", PermitLimit = Limit, Window = s_hour, BlockSize = BlockSize },
    };

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Rate_limiter_far_below_its_limit_makes_most_decisions_without_a_round_trip(TimedRateLimit limit)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var limiter = client.Limiters.Create(limit.Patient(), "far");
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        for (var i = 0; i < 200; i++)
        {
            using var lease = await limiter.AcquireAsync();
            Assert.True(lease.IsAcquired);
        }
        // Four blocks are enough. On a slow machine, more blocks may be needed, because unused permits are returned after a while.
        Assert.InRange(await client.CallsAsync("evalsha"), 4, 40);
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task All_processes_together_get_exactly_the_limit(TimedRateLimit limit)
    {
        var clients = await Task.WhenAll(Enumerable.Range(0, Processes).Select(_ => TestClient.ConnectAsync(redis.ConnectionString)));
        var limiters = clients.Select(c => c.Limiters.Create(limit.Patient(), "all")).ToList();
        var permitted = 0;

        await TakeAllAsync();
        Assert.InRange(permitted, Limit - (Processes * (BlockSize - 1)), Limit);
        // The other processes return their unused permits.
        await Eventually.TrueAsync(async () =>
        {
            await TakeAllAsync();
            return permitted >= Limit;
        }, "all permits are available again");
        Assert.Equal(Limit, permitted);

        foreach (var client in clients)
        {
            await client.Limiters.DisposeAsync();
            await client.DisposeAsync();
        }

        Task TakeAllAsync() => Task.WhenAll(Enumerable.Range(0, 12).Select(i => Task.Run(async () =>
        {
            while (true)
            {
                using var lease = await limiters[i % Processes].AcquireAsync();
                if (!lease.IsAcquired)
                {
                    return;
                }
                Interlocked.Increment(ref permitted);
            }
        })));
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Unused_permits_are_returned_after_a_second(TimedRateLimit limit)
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var first = one.Limiters.Create(limit.Patient(), "unused");
        await using var second = other.Limiters.Create(limit.Patient(), "unused");
        using var used = await first.AcquireAsync();
        Assert.Equal(Limit - BlockSize, Remaining(used));
        await Eventually.TrueAsync(async () =>
        {
            using var lease = await second.AcquireAsync(0);
            return Remaining(lease) == Limit - 1;
        }, "the permits are available again");

        static long Remaining(RateLimitLease lease)
        {
            Assert.True(lease.TryGetMetadata(RateLimitMetadata.Status, out var status));
            return status!.Remaining;
        }
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Prefetching_permits_exceeds_the_limit_by_at_most_one_block_per_process()
    {
        var limit = new TokenBucketLimit { Policy = "block-crowd", TokenLimit = 200, TokensPerPeriod = 500, BlockSize = 10 };
        // Uses three connections.
        var crowd = await Crowd.RunAsync(redis.ConnectionString, limit, TimeSpan.FromSeconds(2));
        Assert.True(crowd.Refused > 0, "no request exceeded the limit");
        foreach (var time in new[] { 10, 100, 500, 1000 }.Select(t => TimeSpan.FromMilliseconds(t)))
        {
            Assert.InRange(crowd.MostWithin(time), 0, 200 + (500 * time.TotalSeconds) + (Processes * (limit.BlockSize - 1)));
        }
    }
}
