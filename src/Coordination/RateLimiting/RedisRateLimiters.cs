using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using System.Threading.RateLimiting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.RateLimiting;

/// <summary>
/// Creates rate limiters that all processes share. The limiters derive from <see cref="RateLimiter"/>, so you can use them with the ASP.NET
/// Core rate limiting middleware. This class and its limiters are safe for concurrent use.
/// </summary>
/// <remarks>
/// <para>
/// Each decision runs one Redis script and takes at most <see cref="RedisRateLimit.DecisionTimeout"/>. After a failure, the limiters do not
/// call Redis again for half a second. A cancelled or timed-out call may use up permits, but it never lets callers exceed the limit.
/// </para>
/// <para>
/// <c>AttemptAcquire</c> blocks a thread until Redis replies. The ASP.NET Core middleware calls it for each request, and calls
/// <c>AcquireAsync</c> only after a rejection. Processing the replies needs thread pool threads too. The first call to
/// <c>AttemptAcquire</c> therefore raises the pool's minimum number of threads by 200, unless the application has configured this minimum.
/// Set <see cref="TimedRateLimit.BlockSize"/> to avoid most of these blocking calls.
/// </para>
/// <para>
/// A failover can lose Redis's record of the most recent permits. In the worst case, callers can then use the whole limit a second time.
/// </para>
/// </remarks>
public sealed class RedisRateLimiters : IAsyncDisposable
{
    private const int MaxPlainPartition = 100;

    private readonly RedisDeployment _deployment;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly LeaseTelemetry _leaseTelemetry;
    // One per shard, because a shard can be unavailable while the others respond.
    private readonly ConcurrentDictionary<int, RedisAvailability> _availabilities = new();
    private readonly ConcurrentDictionary<string, RateLimitMetrics> _metrics = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<RedisScript, ScriptGroup> _groups = new();
    private readonly ConcurrentDictionary<int, LeaseQueue> _queues = new();
    private readonly LocalLimits _locals = new();
    private volatile bool _disposed;

    /// <summary>Initializes the factory. It connects to Redis on first use.</summary>
    /// <param name="deployment">The deployment that stores the permits in use.</param>
    /// <param name="clock">The clock for timeouts and delays in this process; null for the system clock.</param>
    /// <param name="logger">The logger; null to disable logging.</param>
    public RedisRateLimiters(RedisDeployment deployment, TimeProvider? clock = null, ILogger<RedisRateLimiters>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        _deployment = deployment;
        _clock = clock ?? TimeProvider.System;
        _logger = logger ?? NullLogger<RedisRateLimiters>.Instance;
        _leaseTelemetry = new LeaseTelemetry("ratelimit", _logger);
    }

    /// <summary>Creates a limiter for one partition. The partition's state stays in Redis after the limiter is disposed.</summary>
    /// <param name="limit">The limit.</param>
    /// <param name="partition">The partition name, for example a customer id. Any text is allowed. Metrics do not include the name.</param>
    /// <exception cref="ArgumentException">An option is out of range. The message names the option.</exception>
    /// <exception cref="ObjectDisposedException">This object is disposed.</exception>
    public RateLimiter Create(RedisRateLimit limit, string partition)
    {
        ArgumentNullException.ThrowIfNull(limit);
        ArgumentNullException.ThrowIfNull(partition);
        ObjectDisposedException.ThrowIf(_disposed, this);
        limit.Validate();
        var metrics = _metrics.GetOrAdd(limit.Policy, static policy => new RateLimitMetrics(policy));
        var key = KeyOf(limit.Policy, partition);
        RedisAvailability Availability() => _availabilities.GetOrAdd(
            _deployment.PrimaryOf((RedisKey)key).Index, static (_, all) => new RedisAvailability(all._clock, all._logger), this);
        return limit switch
        {
            // The key includes the type of limit, because a script cannot read the state of another type.
            TimedRateLimit timed => new TimedRateLimiter(
                _deployment, _groups.GetOrAdd(timed.Script, static script => new ScriptGroup(script)), timed, $"{key}:{timed.Script.Name}",
                Availability, _locals, metrics, _clock, _logger),
            ConcurrencyLimit concurrency => new ConcurrencyRateLimiter(
                _queues.GetOrAdd(concurrency.PermitLimit, QueueOf), concurrency, key, Availability, _locals, metrics, _clock),
            _ => throw new ArgumentException($"{limit.GetType().Name} is not a supported type of rate limit.", nameof(limit)),
        };
    }

    /// <summary>
    /// Returns a partition for <c>AddPolicy</c> or <c>PartitionedRateLimiter.Create</c>. .NET creates its limiter on first use and disposes
    /// it after a few idle seconds.
    /// </summary>
    /// <inheritdoc cref="Create" path="/param"/>
    public RateLimitPartition<string> Partition(RedisRateLimit limit, string partition)
    {
        ArgumentNullException.ThrowIfNull(limit);
        ArgumentNullException.ThrowIfNull(partition);
        return RateLimitPartition.Get(partition, key => Create(limit, key));
    }

    /// <summary>Creates a limiter that applies the limit separately to each partition, for example to each customer.</summary>
    /// <typeparam name="TResource">The type of the rate-limited resource, for example a request.</typeparam>
    /// <param name="limit">The limit.</param>
    /// <param name="partition">A function that returns the name of a resource's partition.</param>
    /// <inheritdoc cref="Create" path="/exception"/>
    public PartitionedRateLimiter<TResource> CreatePartitioned<TResource>(RedisRateLimit limit, Func<TResource, string> partition)
    {
        ArgumentNullException.ThrowIfNull(limit);
        ArgumentNullException.ThrowIfNull(partition);
        ObjectDisposedException.ThrowIf(_disposed, this);
        limit.Validate();
        return PartitionedRateLimiter.Create<TResource, string>(resource => Partition(limit, partition(resource)), StringComparer.Ordinal);
    }

    /// <summary>
    /// Stops the limiters. Callers that are waiting for a concurrency limit get an <see cref="ObjectDisposedException"/>. Acquired leases
    /// remain valid.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        _disposed = true;
        await Task.WhenAll(_queues.Values.Select(queue => queue.DisposeAsync().AsTask())).ConfigureAwait(false);
        await _locals.DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>
    /// Returns the key prefix of a partition, <c>ratelimit:POLICY:{PARTITION}</c>. Customers may choose partition names. A name that is
    /// long or has unusual characters is therefore replaced by <c>~</c> and its SHA-256 hash.
    /// </summary>
    internal static string KeyOf(string policy, string partition)
    {
        var isPlain = partition.Length is > 0 and <= MaxPlainPartition
            && partition.All(c => char.IsAsciiLetterOrDigit(c) || "-_.:@%/+=".Contains(c, StringComparison.Ordinal));
        var name = isPlain ? partition : $"~{Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(partition)))}";
        return $"ratelimit:{policy}:{{{name}}}";
    }

    private LeaseQueue QueueOf(int permitLimit)
        => new(_deployment, new LeaseScript(_deployment, "concurrency", null, permitLimit), _clock, _leaseTelemetry);
}
