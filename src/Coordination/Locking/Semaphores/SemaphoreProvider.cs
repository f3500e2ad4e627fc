using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination;

/// <summary>Acquires semaphore permits on the primary of a <see cref="RedisDeployment"/>.</summary>
/// <remarks>
/// Callers get permits in FIFO order. Each permit is an <see cref="ILease"/>: the library renews it, and it expires if
/// the instance dies.
/// <para>
/// Several holders can write at the same time, so fencing tokens increase separately for each permit number
/// (<see cref="ILease.Permit"/>). Your data store must therefore remember the highest token for each permit number.
/// </para>
/// <para>
/// Redis does not store the number of permits. If clients use different numbers for the same semaphore, each client
/// applies its own limit. In all other respects, permits behave like the leases of <see cref="SharedLeaseProvider"/>.
/// </para>
/// Safe for concurrent use.
/// </remarks>
public sealed class SemaphoreProvider : ISemaphoreProvider, IAsyncDisposable
{
    /// <summary>
    /// The maximum number of permits. The number is limited because each attempt examines all permits in use.
    /// </summary>
    public const int MaxPermits = 1000;

    private readonly ConcurrentDictionary<int, LeaseQueue> _queues = new();
    private readonly Func<int, LeaseQueue> _create;
    private volatile bool _disposed;

    /// <summary>Initializes a new instance, which connects to Redis on first use.</summary>
    /// <param name="deployment">The deployment that stores the permits.</param>
    /// <param name="clock">
    /// The clock that measures timeouts and the expiry of permits; null for the system clock.
    /// </param>
    /// <param name="logger">The logger; null to disable logging.</param>
    public SemaphoreProvider(
        RedisDeployment deployment,
        TimeProvider? clock = null,
        ILogger<SemaphoreProvider>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);

        var telemetry = new LeaseTelemetry("semaphore", logger ?? NullLogger<SemaphoreProvider>.Instance);
        _create = permits => new LeaseQueue(
            new LeaseScript(deployment, "semaphore", "n", permits),
            clock ?? TimeProvider.System,
            telemetry);
    }

    /// <inheritdoc/>
    public ILeaseProvider WithPermits(int permits)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(permits, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(permits, MaxPermits);
        ObjectDisposedException.ThrowIf(_disposed, this);
        return _queues.GetOrAdd(permits, _create);
    }

    /// <inheritdoc cref="RedisLeaseProvider.DisposeAsync"/>
    public async ValueTask DisposeAsync()
    {
        _disposed = true;
        await Task.WhenAll(_queues.Values.Select(queue => queue.DisposeAsync().AsTask())).ConfigureAwait(false);
    }
}
