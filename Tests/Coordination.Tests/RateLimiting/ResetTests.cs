using System.Threading.RateLimiting;
using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.RateLimiting;

/// <summary>Tests <see cref="IRateLimiters.ResetAsync"/>. The limiters' clock stands still, so rejections and blocks stay fresh.</summary>
public sealed class ResetTests(RedisFixture redis, ClusterFixture cluster) : IClassFixture<RedisFixture>, IClassFixture<ClusterFixture>
{
    private const int Limit = 100;

    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    private readonly FakeTimeProvider _clock = new();

    public static TheoryData<TimedRateLimit> Kinds => new()
    {
        new TokenBucketLimit { Policy = "login", TokenLimit = Limit, TokensPerPeriod = 1, ReplenishmentPeriod = s_hour },
        new FixedWindowLimit { Policy = "login", PermitLimit = Limit, Window = s_hour },
        new SlidingWindowLimit { Policy = "login", PermitLimit = Limit, Window = s_hour },
    };

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Reset_frees_only_its_own_partition_at_once(TimedRateLimit limit)
    {
        foreach (var connectionString in new[] { redis.ConnectionString, cluster.ConnectionString })
        {
            await using var client = await TestClient.ConnectAsync(connectionString, _clock);
            await using var ann = client.Limiters.Create(limit, "ann {1}");
            await using var bob = client.Limiters.Create(limit, "bob");
            Assert.Equal((Limit, Limit), (await TakeAllAsync(ann), await TakeAllAsync(bob)));

            Assert.True(await client.Limiters.ResetAsync(limit, "ann {1}"));

            Assert.Equal((Limit, 0), (await TakeAllAsync(ann), await TakeAllAsync(bob)));
        }
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Reset_drops_the_block_of_its_own_instance(TimedRateLimit limit)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, _clock);
        await using var limiter = client.Limiters.Create(limit with { BlockSize = 5 }, "block");
        using var first = await limiter.AcquireAsync();

        await client.Limiters.ResetAsync(limit, "block");

        Assert.Equal(Limit, await TakeAllAsync(limiter));
    }

    [Fact]
    public async Task Reset_needs_no_further_permission_and_works_when_Redis_is_full()
    {
        await using var servers = await OwnServers.StartAsync();
        var login = await servers.Redis.AddUserAsync(new RedisAccessRules("limited").RateLimits("login"));
        await using var admin = await TestClient.ConnectAsync(servers.ConnectionString);
        await using var client = await TestClient.ConnectAsync($"{servers.ConnectionString},{login}", _clock);
        var limit = new FixedWindowLimit { Policy = "login", PermitLimit = Limit, Window = s_hour };
        await using var limiter = client.Limiters.Create(limit, "ann");
        using var lease = await limiter.AcquireAsync();
        Assert.Single(await admin.KeysOfLimitsAsync("login"));
        await admin.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1");

        Assert.True(await client.Limiters.ResetAsync(limit, "ann"));

        Assert.Empty(await admin.KeysOfLimitsAsync("login"));
    }

    [Fact]
    public async Task Reset_returns_false_while_Redis_is_unavailable()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var limit = new FixedWindowLimit { Policy = "login", PermitLimit = Limit, Window = s_hour };
        servers.Redis[servers.Redis.Topology.Primary].Kill();

        Assert.False(await client.Limiters.ResetAsync(limit, "ann"));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => client.Limiters.ResetAsync(limit, "ann", new(canceled: true)));
    }

    private static async Task<int> TakeAllAsync(RateLimiter limiter)
    {
        var taken = 0;
        while (taken < 2 * Limit && (await limiter.AcquireAsync()).IsAcquired)
        {
            taken++;
        }

        return taken;
    }
}
