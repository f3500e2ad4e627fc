using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination;

/// <summary>Acquires semaphore permits on the primary of a <see cref="RedisDeployment"/>.</summary>
/// <inheritdoc cref="ISemaphoreProvider" path="/remarks"/>
internal sealed class SemaphoreProvider : ISemaphoreProvider, IAsyncDisposable
{
    private readonly ConcurrentDictionary<int, LeaseQueue> _queues = new();
    private readonly Func<int, LeaseQueue> _create;
    private volatile bool _disposed;

    /// <summary>Initializes a new instance, which connects to Redis on first use.</summary>
    /// <param name="deployment">The deployment that stores the permits.</param>
    /// <param name="writer">The writer that waits for the replicas.</param>
    /// <param name="clock">
    /// The clock that measures timeouts and the expiry of permits; null for the system clock.
    /// </param>
    /// <param name="logger">The logger; null to disable logging.</param>
    public SemaphoreProvider(
        RedisDeployment deployment,
        LeaseWriter writer,
        TimeProvider? clock = null,
        ILogger<SemaphoreProvider>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);

        var telemetry = new LeaseTelemetry("semaphore", logger ?? NullLogger<SemaphoreProvider>.Instance);
        _create = permits => new LeaseQueue(
            new LeaseScript(deployment, "semaphore", "n", permits) { Writer = writer },
            clock ?? TimeProvider.System,
            telemetry);
    }

    /// <inheritdoc/>
    public ILeaseProvider WithPermits(int permits)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(permits, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(permits, ISemaphoreProvider.MaxPermits);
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
