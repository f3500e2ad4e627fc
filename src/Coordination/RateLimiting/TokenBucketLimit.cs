using System.Threading.RateLimiting;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Limits permits with a token bucket that is refilled at a constant rate. In any period <c>t</c>, callers can acquire
/// at most <c>TokenLimit + TokensPerPeriod * t / ReplenishmentPeriod</c> permits. The algorithm is GCRA (ITU-T I.371,
/// annex A). Redis stores six numbers per partition.
/// </summary>
public sealed record TokenBucketLimit : TimedRateLimit
{
    private const int MaxRefillDays = 3660;

    private static readonly RedisScript s_script = RedisScript.Load<TokenBucketLimit>("token-bucket");

    /// <summary>Gets the capacity of the bucket, which is also the largest possible burst. At least 1.</summary>
    public required int TokenLimit { get; init; }

    /// <summary>
    /// Gets the number of tokens to add per period, at least 1. They are added one by one during the period.
    /// </summary>
    public required int TokensPerPeriod { get; init; }

    /// <summary>Gets the length of the replenishment period, from 10 ms to 366 days. Default 1 s.</summary>
    public TimeSpan ReplenishmentPeriod { get; init; } = TimeSpan.FromSeconds(1);

    internal override RedisScript Script => EvenIfFull ? s_script.EvenIfFull : s_script;

    internal override int MaxPermits => TokenLimit;

    internal override TimeSpan? Span => ReplenishmentPeriod * ((double)TokenLimit / TokensPerPeriod);

    internal override RedisValue[] Arguments(int permits, RedisValue last, int ahead = 0)
        => [permits, ahead, TokenLimit, TokensPerPeriod, Microseconds(ReplenishmentPeriod), last];

    internal override RateLimiter CreateLocal()
    {
        // .NET adds all tokens of a period at once, whereas Redis adds them one by one. Short periods make this
        // difference small.
        var perSecond = TokensPerPeriod * LocalShare / ReplenishmentPeriod.TotalSeconds;
        var tokens = (int)Math.Clamp(Math.Ceiling(perSecond / 10), 1, LocalPermits);
        return new TokenBucketRateLimiter(new TokenBucketRateLimiterOptions
        {
            TokenLimit = LocalPermits,
            TokensPerPeriod = tokens,
            ReplenishmentPeriod = TimeSpan.FromSeconds(Math.Max(tokens / perSecond, 0.1)),
            AutoReplenishment = false,
        });
    }

    internal override void Validate()
    {
        base.Validate();
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(TokenLimit);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(TokensPerPeriod);
        CheckPeriod(nameof(ReplenishmentPeriod), ReplenishmentPeriod);

        var refillDays = ReplenishmentPeriod.TotalDays * TokenLimit / TokensPerPeriod;
        if (refillDays > MaxRefillDays)
        {
            throw new ArgumentOutOfRangeException(nameof(TokenLimit), $"TokenLimit must be replenished within {MaxRefillDays} days.");
        }
    }
}
