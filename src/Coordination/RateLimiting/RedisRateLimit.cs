using System.Threading.RateLimiting;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// A limit that all processes with the same <see cref="Policy"/> share: a <see cref="TokenBucketLimit"/>,
/// <see cref="FixedWindowLimit"/>, <see cref="SlidingWindowLimit"/> or <see cref="ConcurrencyLimit"/>. A policy can
/// have many partitions, for example one per customer. The limit applies to each partition separately.
/// </summary>
/// <remarks>
/// Redis stores only the permits in use, not the limit. If processes configure different limits for the same policy,
/// each process enforces its own. Instances are immutable.
/// </remarks>
public abstract record RedisRateLimit
{
    private const int MaxPolicyLength = 64;

    private protected RedisRateLimit()
    {
    }

    /// <summary>
    /// Gets the policy name, which appears in Redis keys, metrics and HTTP headers. The name must have 1 to 64 ASCII
    /// letters, digits, <c>.</c>, <c>_</c> and <c>-</c>.
    /// </summary>
    public required string Policy { get; init; }

    /// <summary>
    /// Gets the maximum total number of permits that queued callers can wait for, in each partition and process. The
    /// oldest caller is served first. If the queue is full, new callers are rejected. Default 0: callers are never
    /// queued.
    /// </summary>
    public int QueueLimit { get; init; }

    /// <summary>Gets the maximum time that a caller waits in the queue, up to one day. Default 30 s.</summary>
    public TimeSpan QueueTimeout { get; init; } = TimeSpan.FromSeconds(30);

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
    /// Gets the fraction of the limit that each process enforces on its own while Redis is unavailable, above 0 and at
    /// most 1. Each process allows at least one permit. Default 0.5, which suits two processes. For N processes, use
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

    /// <summary>Gets the number of permits that this process allows while Redis is unavailable.</summary>
    internal int LocalPermits => Math.Max(1, (int)(MaxPermits * LocalShare));

    /// <summary>
    /// Creates the limiter that this process uses while Redis is unavailable. This limiter has no timer of its own,
    /// because .NET timers cannot run for the longest allowed periods. <see cref="LocalLimits"/> replenishes its
    /// permits every 100 ms instead.
    /// </summary>
    internal abstract RateLimiter CreateLocal();

    /// <exception cref="ArgumentException">An option is out of range. The message names the option.</exception>
    internal virtual void Validate()
    {
        if (Policy is null
            || Policy.Length is 0 or > MaxPolicyLength
            || !Policy.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '_' or '-'))
        {
            throw new ArgumentException(
                $"{GetType().Name}.{nameof(Policy)} must be 1 to {MaxPolicyLength} letters, digits, '.', '_' and '-'.",
                nameof(Policy));
        }

        Check(nameof(QueueLimit), QueueLimit, QueueLimit >= 0, "must not be negative");
        Check(
            nameof(QueueTimeout),
            QueueTimeout,
            QueueTimeout > TimeSpan.Zero && QueueTimeout <= TimeSpan.FromDays(1),
            "must be above zero and at most a day");
        Check(
            nameof(DecisionTimeout),
            DecisionTimeout,
            DecisionTimeout >= TimeSpan.FromMilliseconds(1) && DecisionTimeout <= RedisPrimary.DefaultRetryTimeout,
            "must be between 1 ms and 5 s");
        Check(nameof(WhenUnavailable), WhenUnavailable, Enum.IsDefined(WhenUnavailable), "must be a defined value");
        Check(nameof(LocalShare), LocalShare, LocalShare is > 0 and <= 1, "must be above 0 and at most 1");
    }

    /// <exception cref="ArgumentOutOfRangeException"><paramref name="isValid"/> is false.</exception>
    private protected void Check<T>(string option, T value, bool isValid, string rule)
    {
        if (!isValid)
        {
            throw new ArgumentOutOfRangeException(option, value, $"{GetType().Name}.{option} {rule}.");
        }
    }
}

/// <summary>A limit that replenishes its permits over time, according to the Redis server's clock.</summary>
public abstract record TimedRateLimit : RedisRateLimit
{
    private protected TimedRateLimit()
    {
    }

    /// <summary>
    /// Gets the maximum number of permits that a limiter takes from Redis in one call. The limiter keeps extra permits
    /// for later callers, which then do not have to wait for Redis. Default 1: each request goes to Redis, and the
    /// limit is exact.
    /// </summary>
    /// <remarks>
    /// <para>
    /// A limiter takes at most a tenth of the remaining permits. Close to the limit, it therefore takes no extra
    /// permits, and each request goes to Redis. The limiter returns unused permits to Redis after a second.
    /// </para>
    /// <para>
    /// With a larger block size, the limit is approximate. Each process can exceed it by up to <c>BlockSize - 1</c>
    /// permits per window, by using permits from the previous window. Callers can also be rejected while other
    /// processes still hold unused permits. If a process crashes, its unused permits count as used.
    /// </para>
    /// </remarks>
    public int BlockSize { get; init; } = 1;

    /// <summary>
    /// Gets the script that takes, reserves and returns permits. The comments in the script describe its reply.
    /// </summary>
    internal abstract RedisScript Script { get; }

    /// <summary>Gets a value indicating whether the script can reserve permits that are not available yet.</summary>
    internal virtual bool CanReserve => false;

    /// <summary>Returns the script arguments.</summary>
    /// <param name="permits">The number of permits to take, or a negative number to return permits.</param>
    /// <param name="last">
    /// <c>1</c> to reserve permits; <see cref="RateLimitDecision.Ticket"/> to return permits; otherwise, an empty
    /// string.
    /// </param>
    /// <param name="ahead">The number of extra permits to take for later callers, if enough permits remain.</param>
    internal abstract RedisValue[] Arguments(int permits, RedisValue last, int ahead = 0);

    internal override void Validate()
    {
        base.Validate();
        Check(nameof(BlockSize), BlockSize, BlockSize >= 1, "must be at least 1");
    }

    private protected static long Microseconds(TimeSpan time) => time.Ticks / TimeSpan.TicksPerMicrosecond;

    private protected void CheckPeriod(string option, TimeSpan period)
        => Check(
            option,
            period,
            period >= TimeSpan.FromMilliseconds(10) && period <= TimeSpan.FromDays(366),
            "must be between 10 ms and 366 days");
}

/// <summary>Specifies what a limiter does while Redis is unavailable.</summary>
public enum UnavailableBehavior
{
    /// <summary>
    /// Each process enforces its own limit with <see cref="RedisRateLimit.LocalShare"/> of the permits. Callers are not
    /// queued.
    /// </summary>
    LocalLimit = 0,

    /// <summary>The limiter rejects all callers.</summary>
    Refuse,
}
