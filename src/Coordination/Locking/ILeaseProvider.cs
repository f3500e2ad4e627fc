using System.Runtime.CompilerServices;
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

/// <summary>Provides extension methods for <see cref="ILeaseProvider"/>.</summary>
public static class LeaseProviderExtensions
{
    /// <summary>
    /// Acquires a lease. Waits for up to <see cref="LeaseOptions.WaitTimeout"/>, which is 10 s by default.
    /// </summary>
    /// <param name="provider">The provider.</param>
    /// <inheritdoc cref="ILeaseProvider.TryAcquireAsync"/>
    /// <exception cref="LeaseNotAcquiredException">The lease did not become free in time.</exception>
    // Without the priority, a call with "new() { ... }" would be ambiguous, because it could also mean a TimeSpan.
    [OverloadResolutionPriority(1)]
    public static async Task<ILease> AcquireAsync(
        this ILeaseProvider provider,
        string resource,
        LeaseOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(provider);
        options ??= LeaseOptions.DefaultOfAcquire;
        if (options.WaitTimeout is null)
        {
            options = options with { WaitTimeout = LeaseOptions.DefaultOfAcquire.WaitTimeout };
        }

        // Only the providers of this library can explain why a lease was not acquired.
        var obstacle = new StrongBox<string?>();
        var queue = provider is RedisLeaseProvider redis ? redis.Queue : provider as LeaseQueue;
        var acquisition = queue is null
            ? provider.TryAcquireAsync(resource, options, cancellationToken)
            : queue.TryAcquireAsync(resource, options, obstacle, cancellationToken);

        var lease = await acquisition.ConfigureAwait(false);
        return lease ?? throw new LeaseNotAcquiredException(resource, options.Wait, obstacle.Value);
    }

    /// <summary>Acquires a lease. Waits for up to <paramref name="timeout"/>.</summary>
    /// <param name="provider">The provider.</param>
    /// <param name="timeout">
    /// The maximum time to wait if the lease is held; see <see cref="LeaseOptions.WaitTimeout"/>.
    /// </param>
    /// <inheritdoc cref="ILeaseProvider.TryAcquireAsync"/>
    /// <exception cref="LeaseNotAcquiredException">The lease did not become free in time.</exception>
    public static Task<ILease> AcquireAsync(
        this ILeaseProvider provider,
        string resource,
        TimeSpan timeout,
        CancellationToken cancellationToken = default)
        => provider.AcquireAsync(resource, new LeaseOptions { WaitTimeout = timeout }, cancellationToken);

    /// <summary>
    /// Acquires several leases, either all or none. Callers that name the same leases in different orders cannot
    /// deadlock.
    /// </summary>
    /// <param name="provider">The provider.</param>
    /// <param name="resources">The names of the leases. Duplicates are ignored.</param>
    /// <param name="options">
    /// The options; null for the defaults. <see cref="LeaseOptions.WaitTimeout"/> applies to all leases together, and
    /// is 10 s by default.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <inheritdoc cref="ILeaseProvider.TryAcquireAsync" path="/exception"/>
    /// <exception cref="LeaseNotAcquiredException">One of the leases did not become free in time.</exception>
    public static Task<LeaseSet> AcquireAsync(
        this ILeaseProvider provider,
        IEnumerable<string> resources,
        LeaseOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(provider);
        ArgumentNullException.ThrowIfNull(resources);
        return LeaseSet.AcquireAsync(provider, resources, options ?? LeaseOptions.Default, cancellationToken);
    }

    /// <summary>
    /// Tries to acquire a lease. Returns null if the lease is still held after <paramref name="timeout"/>.
    /// </summary>
    /// <param name="provider">The provider.</param>
    /// <param name="timeout">
    /// The maximum time to wait if the lease is held; see <see cref="LeaseOptions.WaitTimeout"/>.
    /// </param>
    /// <inheritdoc cref="ILeaseProvider.TryAcquireAsync"/>
    public static Task<ILease?> TryAcquireAsync(
        this ILeaseProvider provider,
        string resource,
        TimeSpan timeout,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(provider);
        return provider.TryAcquireAsync(resource, new LeaseOptions { WaitTimeout = timeout }, cancellationToken);
    }
}

/// <summary>
/// The exception that is thrown when a lease did not become free within <see cref="LeaseOptions.WaitTimeout"/>.
/// </summary>
/// <param name="resource">The name of the lease.</param>
/// <param name="waited">The time that the caller waited.</param>
/// <param name="obstacle">A sentence that explains why the lease is not free; null if the reason is unknown.</param>
public sealed class LeaseNotAcquiredException(string resource, TimeSpan waited, string? obstacle = null)
    : CoordinationException(
        WriteOutcome.NotApplied,
        FailureCause.Timeout,
        $"The lease '{resource}' did not become free within {waited.TotalSeconds:0.###} s. {obstacle}".TrimEnd())
{
    internal const string LostOnArrival = "It was granted, but lost before the call could return it. Try a longer Ttl.";

    /// <summary>Gets the name of the lease.</summary>
    public string Resource { get; } = resource;
}
