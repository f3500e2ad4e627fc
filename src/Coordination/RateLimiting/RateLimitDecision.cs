using StackExchange.Redis;

namespace AspireRedis.Coordination;

internal readonly record struct RateLimitDecision
{
    public bool IsPermitted { get; init; }

    /// <summary>
    /// Gets a value indicating whether the permits are reserved for this caller and become available after
    /// <see cref="RetryAfter"/>.
    /// </summary>
    public bool IsReserved { get; init; }

    public long Remaining { get; init; }

    /// <summary>Gets the time until the permits may be available; null if unknown.</summary>
    public TimeSpan? RetryAfter { get; init; }

    public TimeSpan? Reset { get; init; }

    public RateLimitSource Source { get; init; }

    /// <summary>Gets the number of permits that the script has taken for later callers.</summary>
    public int ExtraPermits { get; init; }

    /// <summary>
    /// Gets the value from the script's reply that the limiter must pass back to return unused permits.
    /// </summary>
    public RedisValue Ticket { get; init; }

    /// <summary>
    /// Gets the action that returns the permits when the caller disposes its lease; null if the limit replenishes
    /// permits over time.
    /// </summary>
    public Action? Release { get; init; }

    /// <summary>Gets a token that is cancelled when the permits of a concurrency limit are no longer held.</summary>
    public CancellationToken LostToken { get; init; }
}
