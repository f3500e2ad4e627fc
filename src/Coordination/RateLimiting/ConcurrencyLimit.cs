using System.Threading.RateLimiting;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// Limits the number of permits that are in use at the same time, in all instances together. Dispose the lease to
/// return its permits. Until then, the library renews them; if the instance fails, they expire after 10 s. Callers from
/// all instances share one queue, and the oldest caller is served first.
/// </summary>
public sealed record ConcurrencyLimit : RedisRateLimit
{
    /// <summary>The maximum value of <see cref="PermitLimit"/>.</summary>
    public const int HighestPermitLimit = 100_000;

    /// <summary>Gets the maximum number of permits in use, from 1 to <see cref="HighestPermitLimit"/>.</summary>
    public required int PermitLimit { get; init; }

    /// <summary>
    /// Gets the time after which a failed instance's permits expire, from 100 ms to one hour. Default 10 s.
    /// </summary>
    internal TimeSpan LeaseTtl { get; init; } = TimeSpan.FromSeconds(10);

    internal override int MaxPermits => PermitLimit;

    internal override TimeSpan? Span => null;

    internal override RateLimiter CreateLocal()
        => new ConcurrencyLimiter(new ConcurrencyLimiterOptions { PermitLimit = LocalPermits });

    internal override void Validate()
    {
        base.Validate();
        OptionRange.Check(PermitLimit, 1, HighestPermitLimit);
        OptionRange.CheckTime(LeaseTtl, LeaseOptions.MinTtl, LeaseOptions.MaxTtl);
    }
}
