using System.Threading.RateLimiting;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods for <see cref="IRateLimiters"/>.</summary>
public static class RateLimitersExtensions
{
    /// <summary>
    /// Creates a limiter that applies the limit separately to each partition, for example to each customer.
    /// </summary>
    /// <typeparam name="TResource">The type of the rate-limited resource, for example a request.</typeparam>
    /// <param name="limiters">The factory of limiters.</param>
    /// <param name="limit">The limit.</param>
    /// <param name="partition">A function that returns the name of a resource's partition.</param>
    /// <inheritdoc cref="IRateLimiters.Create" path="/exception"/>
    public static PartitionedRateLimiter<TResource> CreatePartitioned<TResource>(
        this IRateLimiters limiters,
        RedisRateLimit limit,
        Func<TResource, string> partition)
    {
        ArgumentNullException.ThrowIfNull(limiters);
        ArgumentNullException.ThrowIfNull(partition);

        // An invalid limit must fail now, and not in the first request.
        limiters.Create(limit, "").Dispose();
        return PartitionedRateLimiter.Create<TResource, string>(
            resource => RateLimitPartition.Get(partition(resource), key => limiters.Create(limit, key)));
    }
}
