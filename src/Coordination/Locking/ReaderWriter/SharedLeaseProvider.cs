using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination;

/// <summary>Acquires shared and exclusive leases on the primary of a <see cref="RedisDeployment"/>.</summary>
/// <inheritdoc cref="ISharedLeaseProvider" path="/remarks"/>
internal sealed class SharedLeaseProvider : ISharedLeaseProvider, IAsyncDisposable
{
    private readonly LeaseQueue _shared;
    private readonly LeaseQueue _exclusive;

    /// <summary>Initializes a new instance, which connects to Redis on first use.</summary>
    /// <param name="deployment">The deployment that stores the leases.</param>
    /// <param name="writer">The writer that waits for the replicas.</param>
    /// <param name="clock">
    /// The clock that measures timeouts and the expiry of leases; null for the system clock.
    /// </param>
    /// <param name="logger">The logger; null to disable logging.</param>
    public SharedLeaseProvider(
        RedisDeployment deployment,
        LeaseWriter writer,
        TimeProvider? clock = null,
        ILogger<SharedLeaseProvider>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        _shared = Create("s", "shared");
        _exclusive = Create("x", "exclusive");

        LeaseQueue Create(string wanted, string kind) => new(
            new LeaseScript(deployment, "shared", wanted) { Writer = writer },
            clock ?? TimeProvider.System,
            new LeaseTelemetry(kind, logger ?? NullLogger<SharedLeaseProvider>.Instance));
    }

    /// <inheritdoc/>
    public ILeaseProvider Shared => _shared;

    /// <inheritdoc/>
    public ILeaseProvider Exclusive => _exclusive;

    /// <inheritdoc cref="RedisLeaseProvider.DisposeAsync"/>
    public async ValueTask DisposeAsync()
    {
        await _shared.DisposeAsync().ConfigureAwait(false);
        await _exclusive.DisposeAsync().ConfigureAwait(false);
    }
}
