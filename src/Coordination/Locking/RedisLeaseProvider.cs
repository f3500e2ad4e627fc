using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Acquires exclusive leases on the primary of a <see cref="RedisDeployment"/>.</summary>
/// <remarks>
/// Callers in all instances get the lease in FIFO order. Pub/sub messages wake waiting callers, so nothing polls. If a
/// message is lost, the waiter tries again when the previous lease expires. If an instance dies, its waiters delay the
/// others only once, by one second.
/// <para>
/// Other clients can acquire the same key, with <c>SET key token NX PX ttl</c> and compare-and-delete. They do not join
/// the queue, so they may overtake waiters. They also send no message when they release a lease. Waiters then try again
/// when that lease's TTL or their own TTL has passed. See
/// https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/.
/// </para>
/// Safe for concurrent use.
/// </remarks>
public sealed class RedisLeaseProvider : ILeaseProvider, IAsyncDisposable
{
    private readonly LeaseQueue _queue;
    private readonly DurableWriter? _ownWriter;

    /// <summary>Initializes a new instance, which connects to Redis on first use.</summary>
    /// <param name="deployment">The deployment that stores the leases.</param>
    /// <param name="clock">
    /// The clock that measures timeouts and the expiry of leases; null for the system clock.
    /// </param>
    /// <param name="logger">The logger; null to disable logging.</param>
    public RedisLeaseProvider(
        RedisDeployment deployment,
        TimeProvider? clock = null,
        ILogger<RedisLeaseProvider>? logger = null)
        : this(deployment, null, clock, logger)
    {
    }

    internal RedisLeaseProvider(RedisDeployment deployment, LeaseWriter? writer, TimeProvider? clock, ILogger? logger)
    {
        ArgumentNullException.ThrowIfNull(deployment);

        if (writer is null)
        {
            _ownWriter = new DurableWriter(deployment, Options.Create(new DurableWriterOptions()));
            writer = new LeaseWriter(_ownWriter, new DefaultDurability(deployment));
        }

        var script = new LeaseScript(deployment) { Writer = writer };
        var telemetry = new LeaseTelemetry("lease", logger ?? NullLogger<RedisLeaseProvider>.Instance);
        _queue = new LeaseQueue(script, clock ?? TimeProvider.System, telemetry);
    }

    internal LeaseQueue Queue => _queue;

    /// <param name="resource">
    /// The name of the lease, 1 to 1024 bytes long. A name with a hash tag is also the key in Redis; see
    /// <see cref="LeaseOptions.UseNameAsKey"/>.
    /// </param>
    /// <inheritdoc/>
    /// <exception cref="RedisUnavailableException">No primary is available.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost.</exception>
    /// <exception cref="RedisServerException">
    /// Redis rejected the command, for example because the key contains something other than a lease or the user lacks
    /// a permission.
    /// </exception>
    /// <exception cref="NotDurableException">
    /// Too few replicas acknowledged the lease in time; see <see cref="LeaseOptions.Durability"/>. The library releases
    /// the lease.
    /// </exception>
    /// <exception cref="DurabilityNotSupportedException">The servers do not support the level of the lease.</exception>
    public Task<ILease?> TryAcquireAsync(
        string resource,
        LeaseOptions? options = null,
        CancellationToken cancellationToken = default)
        => _queue.TryAcquireAsync(resource, options, cancellationToken);

    /// <summary>
    /// Ends all waits with an <see cref="ObjectDisposedException"/>. Holders keep their leases and must still release
    /// them. Until then, the provider continues to renew the leases. The connection stays open.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await _queue.DisposeAsync().ConfigureAwait(false);
        if (_ownWriter is not null)
        {
            _ = DisposeAfterLastRenewalAsync(_ownWriter);
        }
    }

    private async Task DisposeAfterLastRenewalAsync(DurableWriter writer)
    {
        await _queue.Drained.ConfigureAwait(false);
        await writer.DisposeAsync().ConfigureAwait(false);
    }
}
