using System.Threading.RateLimiting;

namespace AspireRedis.Coordination;

/// <summary>
/// The state of a limit after a decision. It provides the values for the HTTP headers RateLimit-Policy and RateLimit.
/// </summary>
/// <param name="Policy">The policy name; see <see cref="RedisRateLimit.Policy"/>.</param>
/// <param name="Limit">The maximum number of permits. For a local decision, this is the instance's own maximum.</param>
/// <param name="Window">The time it takes to replenish all permits; null for a concurrency limit.</param>
/// <param name="Remaining">The number of permits that are still available.</param>
/// <param name="Reset">
/// The time until all permits are available again if callers acquire no more; null if unknown.
/// </param>
/// <param name="Source">The source of the decision.</param>
internal sealed record RateLimitStatus(
    string Policy,
    int Limit,
    TimeSpan? Window,
    long Remaining,
    TimeSpan? Reset,
    RateLimitSource Source);

/// <summary>Specifies where a decision was made.</summary>
internal enum RateLimitSource
{
    /// <summary>Redis made the decision. The limit applies to all instances together.</summary>
    Redis = 0,

    /// <summary>
    /// This instance made the decision, because Redis is unavailable. See <see cref="UnavailableBehavior.LocalLimit"/>.
    /// </summary>
    Local,

    /// <summary>
    /// The limiter rejected the caller, because Redis is unavailable. See <see cref="UnavailableBehavior.Refuse"/>.
    /// </summary>
    Unavailable,
}

/// <summary>
/// Contains the metadata names of leases from <see cref="IRateLimiters"/>. Leases of rejected callers can also have
/// <see cref="MetadataName.RetryAfter"/>.
/// </summary>
internal static class RateLimitMetadata
{
    /// <summary>
    /// Gets the metadata name of the <see cref="RateLimitStatus"/>. Each lease from <c>AcquireAsync</c> has a status.
    /// </summary>
    public static MetadataName<RateLimitStatus> Status { get; } = new("REDIS_RATE_LIMIT_STATUS");
}
