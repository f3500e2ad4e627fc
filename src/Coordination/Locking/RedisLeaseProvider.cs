using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Acquires exclusive leases on the primary of a <see cref="RedisDeployment"/>.</summary>
/// <remarks>
/// Callers in all processes get the lease in FIFO order. Pub/sub messages wake waiting callers, so nothing polls. If a message is lost, the
/// waiter tries again when the previous lease expires. If a process dies, its waiters delay the others only once, by
/// <see cref="LeaseOptions.HandoffTimeout"/>.
/// <para>
/// Clients that do not use this library can acquire the same leases, with <c>SET key token NX PX ttl</c> and compare-and-delete. They do
/// not join the queue, so they may overtake waiters. They also send no message when they release a lease. Waiters then try again when that
/// lease's TTL or their own TTL has passed. See https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/.
/// </para>
/// Safe for concurrent use.
/// </remarks>
public sealed class RedisLeaseProvider : ILeaseProvider, IAsyncDisposable
{
    private readonly LeaseQueue _queue;

    /// <summary>Initializes a new instance, which connects to Redis on first use.</summary>
    /// <param name="deployment">The deployment that stores the leases.</param>
    /// <param name="clock">The clock that measures timeouts and the expiry of leases; null for the system clock.</param>
    /// <param name="logger">The logger; null to disable logging.</param>
    /// <param name="durable">
    /// The writer that waits for replicas. It is required only if you set <see cref="LeaseOptions.Durability"/>.
    /// </param>
    public RedisLeaseProvider(
        RedisDeployment deployment, TimeProvider? clock = null, ILogger<RedisLeaseProvider>? logger = null, DurableWriter? durable = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        _queue = new LeaseQueue(
            deployment, new LeaseScript(deployment), clock ?? TimeProvider.System,
            new LeaseTelemetry("lease", logger ?? NullLogger<RedisLeaseProvider>.Instance), durable);
    }

    internal LeaseQueue Queue => _queue;

    /// <param name="resource">
    /// The name of the lease, 1 to 1024 bytes long. It is also the lease's key in Redis, so no other data can have this key.
    /// </param>
    /// <inheritdoc/>
    /// <exception cref="RedisUnavailableException">No primary is available.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost.</exception>
    /// <exception cref="RedisServerException">
    /// Redis rejected the command, for example because the key contains something other than a lease or the user lacks a permission.
    /// </exception>
    /// <exception cref="NotDurableException">
    /// Too few replicas acknowledged the lease in time; see <see cref="LeaseOptions.Durability"/>. The library releases the lease.
    /// </exception>
    /// <exception cref="LeaseLostException">The lease was lost before the replicas acknowledged it.</exception>
    public Task<ILease?> TryAcquireAsync(string resource, LeaseOptions? options = null, CancellationToken cancellationToken = default)
        => _queue.TryAcquireAsync(resource, options, cancellationToken);

    /// <summary>
    /// Runs a script while no other client holds the lease, and returns the script's result. If the lease is free, this takes a single
    /// round trip. Otherwise, the call waits for its turn, for up to <see cref="LeaseOptions.WaitTimeout"/>.
    /// </summary>
    /// <remarks>
    /// Use this method if the work under the lock is a single script, and <c>AcquireAsync</c> if it has several steps. Both use the same
    /// lease and the same queue. The server checks the lease and runs the script in one atomic step, so the script cannot run after another
    /// client has acquired the lease. If the call loses the lease before the script runs, it waits again.
    /// <para>
    /// If holders of the lease also write to the same data, the script should call <c>fencing_accepts(key, fencing_token())</c> after the
    /// line <c>--@include fencing</c>. Late writes from former holders are then rejected.
    /// </para>
    /// </remarks>
    /// <param name="resource">The name of the lease, 1 to 1024 bytes long. It is also the lease's key in Redis.</param>
    /// <param name="script">
    /// The script. If its reply is lost, the library retries the script only if it is <see cref="RedisScript.Repeatable"/>.
    /// </param>
    /// <param name="keys">
    /// The keys of the script. The name of the lease cannot be one of them. In a Redis Cluster, they must have the same hash tag as the
    /// name
    /// of the lease.
    /// </param>
    /// <param name="arguments">The arguments of the script.</param>
    /// <param name="options">
    /// The options; null for the defaults. <see cref="LeaseOptions.Durability"/> applies to the script's write, and can have any value.
    /// </param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. If the call is cancelled while it waits for the lease, the script does not run. If
    /// the script has already been sent, it may still run.
    /// </param>
    /// <exception cref="LeaseNotAcquiredException">The lease did not become free in time. The script did not run.</exception>
    /// <exception cref="OperationCanceledException"><paramref name="cancellationToken"/> was cancelled.</exception>
    /// <exception cref="RedisUnavailableException">No primary was available in time. The script did not run.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost. The script may have run.</exception>
    /// <exception cref="RedisServerException">The script raised an error, or the server rejected the script.</exception>
    /// <exception cref="RegionNotActiveException">
    /// This region is a standby, which does not accept writes. The script did not run.
    /// </exception>
    /// <exception cref="NotDurableException">The script ran, but too few replicas acknowledged its write in time.</exception>
    /// <exception cref="DurabilityNotSupportedException">
    /// The servers do not support the requested <see cref="LeaseOptions.Durability"/>. The script did not run.
    /// </exception>
    /// <exception cref="ArgumentException">
    /// The name or an option is invalid, or the keys are in different slots of a Redis Cluster. The script did not run.
    /// </exception>
    /// <exception cref="ObjectDisposedException">The provider has been disposed.</exception>
    public Task<RedisResult> RunAsync(
        string resource, RedisScript script, RedisKey[] keys, RedisValue[] arguments, LeaseOptions? options = null,
        CancellationToken cancellationToken = default)
        => _queue.RunAsync([resource], script, keys, arguments, options, cancellationToken);

    /// <summary>
    /// Runs a script while no other client holds any of the given leases, and returns the script's result. If all leases are free, this
    /// takes a single round trip. Otherwise, the call waits for its turn for each lease.
    /// </summary>
    /// <param name="resources">
    /// The names of the leases. In a Redis Cluster, they must have the same hash tag. In the script, <c>fencing_token(2)</c> returns a
    /// fencing token for the second lease.
    /// </param>
    /// <inheritdoc cref="RunAsync(string, RedisScript, RedisKey[], RedisValue[], LeaseOptions?, CancellationToken)"/>
    public Task<RedisResult> RunAsync(
        IReadOnlyList<string> resources, RedisScript script, RedisKey[] keys, RedisValue[] arguments, LeaseOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(resources);
        return _queue.RunAsync(resources, script, keys, arguments, options, cancellationToken);
    }

    /// <summary>
    /// Ends all waits with an <see cref="ObjectDisposedException"/>. Holders keep their leases and must still release them. Until then, the
    /// provider continues to renew the leases. The connection stays open.
    /// </summary>
    public ValueTask DisposeAsync() => _queue.DisposeAsync();
}
