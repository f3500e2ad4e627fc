using System.Threading.RateLimiting;

namespace AspireRedis.Coordination;

/// <summary>
/// Creates rate limiters that all instances share. The limiters derive from <see cref="RateLimiter"/>, so you can use
/// them with the ASP.NET Core rate limiting middleware. This service and its limiters are safe for concurrent use.
/// </summary>
/// <remarks>
/// <para>
/// Each decision runs one Redis script and takes at most <see cref="RedisRateLimit.DecisionTimeout"/>. After a failure,
/// the limiters do not call Redis again for half a second. A cancelled or timed-out call may use up permits, but it
/// never lets callers exceed the limit.
/// </para>
/// <para>
/// Call <c>AcquireAsync</c>. <c>AttemptAcquire</c> always fails and takes no permit, because it could only ask Redis by
/// blocking a thread. The ASP.NET Core middleware calls both methods, one after the other.
/// </para>
/// <para>
/// A failover can lose Redis's record of the most recent permits. In the worst case, callers can then use the whole
/// limit a second time.
/// </para>
/// </remarks>
public interface IRateLimiters
{
    /// <summary>
    /// Creates a limiter for one partition. The partition's state stays in Redis after the limiter is disposed.
    /// </summary>
    /// <param name="limit">The limit.</param>
    /// <param name="partition">
    /// The partition name, for example a customer id. Any text is allowed. Metrics do not include the name.
    /// </param>
    /// <exception cref="ArgumentException">An option is out of range. The message names the option.</exception>
    /// <exception cref="ObjectDisposedException">This object is disposed.</exception>
    RateLimiter Create(RedisRateLimit limit, string partition);

    /// <summary>Forgets the permits that a partition has used, for example after a correct password.</summary>
    /// <remarks>
    /// Permits that other instances have taken in a block remain, and those instances can repeat a rejection for 100 ms. The count of
    /// a local limit, which applies while Redis is unavailable, also remains.
    /// </remarks>
    /// <param name="limit">The limit.</param>
    /// <param name="partition">The partition name, as in <see cref="Create"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if Redis has confirmed the reset within <see cref="RedisRateLimit.DecisionTimeout"/>; otherwise, false.</returns>
    /// <inheritdoc cref="Create" path="/exception"/>
    Task<bool> ResetAsync(TimedRateLimit limit, string partition, CancellationToken cancellationToken = default);
}
