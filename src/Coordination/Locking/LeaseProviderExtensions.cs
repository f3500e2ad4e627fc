using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods for <see cref="ILeaseProvider"/>.</summary>
public static class LeaseProviderExtensions
{
    /// <summary>
    /// Acquires a lease. Waits for up to <see cref="LeaseOptions.WaitTimeout"/>, which is 10 s by default.
    /// </summary>
    /// <param name="provider">The provider.</param>
    /// <inheritdoc cref="ILeaseProvider.TryAcquireAsync"/>
    /// <exception cref="LeaseNotAcquiredException">The lease did not become free in time.</exception>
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
}
