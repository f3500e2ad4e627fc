using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Acquires leases. Safe for concurrent use.</summary>
/// <remarks>
/// <c>AddRedisCoordination</c> registers <see cref="RedisLeaseProvider"/>, which provides exclusive leases.
/// </remarks>
public interface ILeaseProvider
{
    /// <summary>
    /// Tries to acquire a lease. If another client holds it, the call waits for up to
    /// <see cref="LeaseOptions.WaitTimeout"/>, and then returns null. By default, the call does not wait.
    /// </summary>
    /// <remarks>A lease that is lost before the call can return it counts as not acquired.</remarks>
    /// <param name="resource">
    /// The name of the lease, 1 to 1024 bytes long. <see cref="LeaseName"/> converts any text to a valid name.
    /// </param>
    /// <param name="options">The options; null for the defaults.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. If Redis grants the lease after the cancellation, the library
    /// releases it.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The name is empty, too long or reserved, or an option is out of range.
    /// </exception>
    /// <exception cref="ObjectDisposedException">The provider has been disposed.</exception>
    /// <exception cref="OperationCanceledException"><paramref name="cancellationToken"/> was cancelled.</exception>
    /// <exception cref="RedisException">
    /// Redis is unavailable or rejected the command; see the documentation of the provider. If Redis granted the lease
    /// despite the error, the lease is released or expires.
    /// </exception>
    Task<ILease?> TryAcquireAsync(
        string resource,
        LeaseOptions? options = null,
        CancellationToken cancellationToken = default);
}
