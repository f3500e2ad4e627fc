using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination;

/// <summary>Acquires shared and exclusive leases on the primary of a <see cref="RedisDeployment"/>.</summary>
/// <remarks>
/// Callers get leases in FIFO order. A reader waits behind a waiting writer, so that a steady stream of readers cannot
/// block the writer forever. Readers that are next to each other in the queue get the lease together.
/// <para>
/// Readers that hold the lease at the same time have the same fencing token. It is higher than the tokens of all
/// earlier writers, and lower than those of all later writers. A data store that checks the token therefore accepts
/// writes from all current readers, and rejects writes from earlier holders.
/// </para>
/// <para>
/// The Redis keys start with <c>{name}:shared:</c>, so a <see cref="RedisLeaseProvider"/> or
/// <see cref="SemaphoreProvider"/> can use the same name independently. Leases expire according to the primary's clock.
/// If the clock of the new primary differs after a failover, the leases expire earlier or later by that difference. In
/// all other respects, they behave like the leases of <see cref="RedisLeaseProvider"/>.
/// </para>
/// Safe for concurrent use.
/// </remarks>
public sealed class SharedLeaseProvider : ISharedLeaseProvider, IAsyncDisposable
{
    private readonly LeaseQueue _shared;
    private readonly LeaseQueue _exclusive;

    /// <summary>Initializes a new instance, which connects to Redis on first use.</summary>
    /// <param name="deployment">The deployment that stores the leases.</param>
    /// <param name="clock">
    /// The clock that measures timeouts and the expiry of leases; null for the system clock.
    /// </param>
    /// <param name="logger">The logger; null to disable logging.</param>
    public SharedLeaseProvider(
        RedisDeployment deployment,
        TimeProvider? clock = null,
        ILogger<SharedLeaseProvider>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        _shared = Create("s", "shared");
        _exclusive = Create("x", "exclusive");

        LeaseQueue Create(string wanted, string kind) => new(
            new LeaseScript(deployment, "shared", wanted),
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
