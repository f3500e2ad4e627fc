using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

public sealed class MemoryRateLimitTests : TestHosts
{
    private const int Limit = 20;

    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(100);

    private readonly InMemoryRedis _redis = new(new TestClock());

    [Fact]
    public async Task Token_bucket_is_refilled_only_by_the_clock_of_the_test()
    {
        await using var limiter = await CreateAsync(
            new TokenBucketLimit { Policy = "calls", TokenLimit = Limit, TokensPerPeriod = 10, ReplenishmentPeriod = s_period });
        Assert.Equal(Limit, await TakeAllAsync(limiter));

        using var refused = await limiter.AcquireAsync(3);
        Assert.True(refused.TryGetMetadata(MetadataName.RetryAfter, out var retryAfter));
        Assert.Equal(s_period * 0.3, retryAfter);

        await _redis.AdvanceAsync(s_period / 2);
        Assert.Equal(5, await TakeAllAsync(limiter));

        await _redis.AdvanceAsync(TimeSpan.FromDays(1));
        Assert.Equal(Limit, await TakeAllAsync(limiter));
    }

    [Theory]
    [InlineData(false, Limit)]
    [InlineData(true, 1)]
    public async Task Window_moves_with_the_clock_of_the_test(bool isSliding, int afterFirstWindow)
    {
        await using var limiter = await CreateAsync(isSliding
            ? new SlidingWindowLimit { Policy = "calls", PermitLimit = Limit, Window = s_period }
            : new FixedWindowLimit { Policy = "calls", PermitLimit = Limit, Window = s_period });
        using var first = await limiter.AcquireAsync();

        await _redis.AdvanceAsync(s_period / 2);
        Assert.Equal(Limit - 1, await TakeAllAsync(limiter));

        await _redis.AdvanceAsync(s_period / 2);
        Assert.Equal(afterFirstWindow, await TakeAllAsync(limiter));
    }

    [Fact]
    public async Task Concurrency_limit_gets_its_permits_back_only_from_a_disposed_lease()
    {
        await using var limiter = await CreateAsync(new ConcurrencyLimit { Policy = "calls", PermitLimit = Limit });
        var lease = await limiter.AcquireAsync(2);
        await _redis.AdvanceAsync(TimeSpan.FromDays(1));
        Assert.Equal(Limit - 2, await TakeAllAsync(limiter));

        lease.Dispose();
        lease.Dispose();

        Assert.Equal(2, await TakeAllAsync(limiter));
    }

    [Fact]
    public async Task Reset_frees_only_its_own_partition()
    {
        var limit = new FixedWindowLimit { Policy = "calls", PermitLimit = Limit, Window = s_period };
        await using var limiter = await CreateAsync(limit);
        await TakeAllAsync(limiter);

        await Get<IRateLimiters>().ResetAsync(limit, "bob");
        Assert.Equal(0, await TakeAllAsync(limiter));

        Assert.True(await Get<IRateLimiters>().ResetAsync(limit, "ann"));
        Assert.Equal(Limit, await TakeAllAsync(limiter));
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    private static async Task<int> TakeAllAsync(RateLimiter limiter)
    {
        var leases = await Task.WhenAll(Enumerable.Range(0, 2 * Limit).Select(_ => limiter.AcquireAsync().AsTask()));
        return leases.Count(lease => lease.IsAcquired);
    }

    private async Task<RateLimiter> CreateAsync(RedisRateLimit limit)
    {
        await StartAsync();
        return Get<IRateLimiters>().Create(limit, "ann");
    }
}
