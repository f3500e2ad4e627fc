using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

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
    /// With a larger block size, the limit is approximate. Each instance can exceed it by up to <c>BlockSize - 1</c>
    /// permits per window, by using permits from the previous window. Callers can also be rejected while other
    /// instances still hold unused permits. If an instance crashes, its unused permits count as used.
    /// </para>
    /// </remarks>
    public int BlockSize { get; init; } = 1;

    /// <summary>
    /// Gets the script that takes, reserves and returns permits. The comments in the script describe its reply.
    /// </summary>
    internal abstract RedisScript Script { get; }

    /// <summary>Returns the script arguments.</summary>
    /// <param name="permits">The number of permits to take, or a negative number to return permits.</param>
    /// <param name="last">
    /// <c>1</c> to reserve tokens of a bucket; <see cref="RateLimitDecision.Ticket"/> to return permits; otherwise, an empty
    /// string.
    /// </param>
    /// <param name="ahead">The number of extra permits to take for later callers, if enough permits remain.</param>
    internal abstract RedisValue[] Arguments(int permits, RedisValue last, int ahead = 0);

    internal override void Validate()
    {
        base.Validate();
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(BlockSize);
    }

    private protected static long Microseconds(TimeSpan time) => time.Ticks / TimeSpan.TicksPerMicrosecond;

    private protected static void CheckPeriod(string option, TimeSpan period)
        => OptionRange.CheckTime(period, TimeSpan.FromMilliseconds(10), TimeSpan.FromDays(366), option);
}
