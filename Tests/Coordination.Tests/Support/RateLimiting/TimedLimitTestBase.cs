using System.Threading.RateLimiting;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>TimedLimitTests</c> of several tiers share.</summary>
public abstract class TimedLimitTestBase
{
    private protected static readonly TimeSpan s_run = TimeSpan.FromSeconds(2);

    public static TheoryData<TimedRateLimit> Kinds => new()
    {
        new TokenBucketLimit { Policy = "kind-bucket", TokenLimit = 5, TokensPerPeriod = 5, ReplenishmentPeriod = TimeSpan.FromMinutes(1) },
        new FixedWindowLimit { Policy = "kind-fixed", PermitLimit = 5, Window = TimeSpan.FromMinutes(1) },
        new SlidingWindowLimit { Policy = "kind-sliding", PermitLimit = 5, Window = TimeSpan.FromMinutes(1) },
    };

    private protected static RateLimitStatus Status(RateLimitLease lease)
    {
        Assert.True(lease.TryGetMetadata(RateLimitMetadata.Status, out var status));
        return status!;
    }
}
