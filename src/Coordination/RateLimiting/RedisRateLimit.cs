using System.Threading.RateLimiting;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// A limit that all instances with the same <see cref="Policy"/> share: a <see cref="TokenBucketLimit"/>,
/// <see cref="FixedWindowLimit"/>, <see cref="SlidingWindowLimit"/> or <see cref="ConcurrencyLimit"/>. A policy can
/// have many partitions, for example one per customer. The limit applies to each partition separately.
/// </summary>
/// <remarks>
/// Redis stores only the permits in use, not the limit. If instances configure different limits for the same policy,
/// each instance enforces its own. Instances are immutable.
/// </remarks>
public abstract record RedisRateLimit
{
    private protected RedisRateLimit()
    {
    }

    /// <summary>
    /// Gets the policy name, which appears in Redis keys, metrics and HTTP headers. The name must have 1 to 64 ASCII
    /// letters, digits, <c>.</c>, <c>_</c> and <c>-</c>.
    /// </summary>
    public required string Policy { get; init; }

    /// <summary>
    /// Gets the maximum total number of permits that queued callers can wait for, in each partition and instance. The
    /// oldest caller is served first. If the queue is full, new callers are rejected. A caller waits for at most 30 s.
    /// Default 0: callers are never queued.
    /// </summary>
    public int QueueLimit { get; init; }

    /// <summary>Gets the service to which the limit belongs; null if all services share it.</summary>
    internal string? Service { get; init; }

    /// <summary>Gets the text that distinguishes this limit's keys from those of the policy's other limits; null if it has none.</summary>
    internal string? KeySuffix { get; init; }

    /// <summary>Gets the maximum time that a caller waits in the queue. Default 30 s.</summary>
    internal TimeSpan QueueTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Gets the maximum time to wait for Redis to decide, from 1 ms to 5 s. After this time,
    /// <see cref="WhenUnavailable"/> applies. Default 250 ms.
    /// </summary>
    public TimeSpan DecisionTimeout { get; init; } = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// Gets the limiter's behavior while Redis is unavailable. Default <see cref="UnavailableBehavior.LocalLimit"/>.
    /// </summary>
    public UnavailableBehavior WhenUnavailable { get; init; } = UnavailableBehavior.LocalLimit;

    /// <summary>
    /// Gets the fraction of the limit that each instance enforces on its own while Redis is unavailable, above 0 and at
    /// most 1. Each instance allows at least one permit. Default 0.5, which suits two instances. For N instances, use
    /// 1/N.
    /// </summary>
    public double LocalShare { get; init; } = 0.5;

    /// <summary>Gets the maximum number of permits that callers can acquire at once.</summary>
    internal abstract int MaxPermits { get; }

    /// <summary>Gets the time it takes to replenish all permits; null for a concurrency limit.</summary>
    internal abstract TimeSpan? Span { get; }

    /// <summary>
    /// Gets a value indicating whether Redis must grant permits even if it is out of memory, because the permitted work
    /// frees memory. Only token buckets and concurrency limits support this.
    /// </summary>
    internal bool EvenIfFull { get; init; }

    /// <summary>Gets the number of permits that this instance allows while Redis is unavailable.</summary>
    internal int LocalPermits => Math.Max(1, (int)(MaxPermits * LocalShare));

    /// <summary>
    /// Creates the limiter that this instance uses while Redis is unavailable. This limiter has no timer of its own,
    /// because .NET timers cannot run for the longest allowed periods. <see cref="LocalLimits"/> replenishes its
    /// permits every 100 ms instead.
    /// </summary>
    internal abstract RateLimiter CreateLocal();

    /// <exception cref="ArgumentException">An option is out of range. The message names the option.</exception>
    internal virtual void Validate()
    {
        if (Policy is null
            || Policy.Length is 0 or > InputLimits.MaxPolicyNameLength
            || !Policy.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '_' or '-'))
        {
            throw new ArgumentException(
                $"{GetType().Name}.{nameof(Policy)} must be 1 to {InputLimits.MaxPolicyNameLength} letters, digits, '.', '_' and '-'.",
                nameof(Policy));
        }

        ArgumentOutOfRangeException.ThrowIfNegative(QueueLimit);
        OptionRange.CheckTime(DecisionTimeout, TimeSpan.FromMilliseconds(1), RedisPrimary.DefaultRetryTimeout);
        OptionRange.CheckDefined<UnavailableBehavior>(WhenUnavailable);
        OptionRange.Check(LocalShare, 0, 1);
        ArgumentOutOfRangeException.ThrowIfZero(LocalShare);
    }
}
