using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using System.Threading.RateLimiting;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <inheritdoc cref="IRateLimiters"/>
internal sealed class RedisRateLimiters : IRateLimiters, IAsyncDisposable
{
    private const int MaxPlainPartition = 100;

    private static readonly RedisScript s_reset = RedisScript.Load<RedisRateLimiters>("reset-limit").EvenIfFull;

    private readonly RedisDeployment _deployment;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly LeaseTelemetry _leaseTelemetry;

    // One per shard, because a shard can be unavailable while the others respond.
    private readonly ConcurrentDictionary<int, RedisAvailability> _availabilities = new();
    private readonly ConcurrentDictionary<RedisScript, ScriptGroup> _groups = new();
    private readonly ConcurrentDictionary<int, LeaseQueue> _queues = new();
    private readonly LocalLimits _locals = new();
    private readonly RecentResets _resets;
    private volatile bool _disposed;

    /// <summary>Initializes the factory. It connects to Redis on first use.</summary>
    /// <param name="deployment">The deployment that stores the permits in use.</param>
    /// <param name="clock">The clock for timeouts and delays in this instance; null for the system clock.</param>
    /// <param name="logger">The logger; null to disable logging.</param>
    public RedisRateLimiters(
        RedisDeployment deployment,
        TimeProvider? clock = null,
        ILogger<RedisRateLimiters>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        _deployment = deployment;
        _clock = clock ?? TimeProvider.System;
        _logger = logger ?? NullLogger<RedisRateLimiters>.Instance;
        _leaseTelemetry = new LeaseTelemetry("ratelimit", _logger);
        _resets = new RecentResets(_clock);
    }

    /// <inheritdoc/>
    public RateLimiter Create(RedisRateLimit limit, string partition)
    {
        ObjectDisposedException.ThrowIf(_disposed, this);
        var key = KeyOf(limit, partition);
        var limited = new LimitPartition(limit, key, () => AvailabilityOf(key), _locals, _clock);
        if (limit is TimedRateLimit timed)
        {
            var group = _groups.GetOrAdd(timed.Script, static script => new ScriptGroup(script));
            var permits = new TimedPermits(_deployment, group, timed, StateKeyOf(timed, key), _resets, _clock, _logger);
            return new TimedRateLimiter(permits, limited);
        }

        if (limit is ConcurrencyLimit concurrency)
        {
            var queue = _queues.GetOrAdd(concurrency.PermitLimit, QueueOf);
            return new ConcurrencyRateLimiter(queue, concurrency, limited);
        }

        throw new ArgumentException($"{limit.GetType().Name} is not a supported type of rate limit.", nameof(limit));
    }

    /// <inheritdoc/>
    public async Task<bool> ResetAsync(TimedRateLimit limit, string partition, CancellationToken cancellationToken = default)
    {
        ObjectDisposedException.ThrowIf(_disposed, this);
        var key = StateKeyOf(limit, KeyOf(limit, partition));
        cancellationToken.ThrowIfCancellationRequested();
        var availability = AvailabilityOf(key);
        if (!availability.ShouldTry())
        {
            return false;
        }

        var start = _clock.GetTimestamp();
        try
        {
            await _deployment.EvaluateAsync(s_reset, [key], [], cancellationToken)
                .Observed()
                .WaitAsync(limit.DecisionTimeout, _clock, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (RedisRateLimiter.IsFailureOrCancellation(e))
        {
            cancellationToken.ThrowIfCancellationRequested();
            availability.ReportFailure(start, e);
            return false;
        }

        availability.ReportSuccess();
        _resets.Add(key);
        return true;
    }

    /// <summary>
    /// Stops the limiters. Callers that are waiting for a concurrency limit get an
    /// <see cref="ObjectDisposedException"/>. Acquired leases remain valid.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        _disposed = true;
        await Task.WhenAll(_queues.Values.Select(queue => queue.DisposeAsync().AsTask())).ConfigureAwait(false);
        await _locals.DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>Checks a limit, and returns the key prefix of one of its partitions.</summary>
    internal static string KeyOf(RedisRateLimit limit, string partition)
    {
        ArgumentNullException.ThrowIfNull(limit);
        ArgumentNullException.ThrowIfNull(partition);
        limit.Validate();
        var prefix = KeyOf(limit.Policy, partition, limit.Service);
        return limit.KeySuffix is null ? prefix : $"{prefix}:{limit.KeySuffix}";
    }

    /// <summary>
    /// Returns the key prefix of a partition, <c>ratelimit:POLICY:{PARTITION}</c> or <c>ratelimit:POLICY:SERVICE:{PARTITION}</c>.
    /// Customers may choose partition names. A name that is long or has unusual characters is therefore replaced by <c>~</c> and
    /// its SHA-256 hash.
    /// </summary>
    internal static string KeyOf(string policy, string partition, string? service = null)
    {
        var prefix = service is null ? $"ratelimit:{policy}" : $"ratelimit:{policy}:{Uri.EscapeDataString(service)}";
        var isPlain = partition.Length is > 0 and <= MaxPlainPartition
            && partition.All(c => char.IsAsciiLetterOrDigit(c) || "-_.:@%/+=".Contains(c, StringComparison.Ordinal));
        if (isPlain)
        {
            return $"{prefix}:{{{partition}}}";
        }

        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(partition));
        return $"{prefix}:{{~{Convert.ToHexStringLower(hash)}}}";
    }

    // The key includes the type of limit, because a script cannot read the state of another type.
    private static string StateKeyOf(TimedRateLimit limit, string prefix) => $"{prefix}:{limit.Script.Name}";

    private RedisAvailability AvailabilityOf(RedisKey key)
    {
        var shard = _deployment.PrimaryOf(key).Index;
        return _availabilities.GetOrAdd(
            shard,
            static (_, owner) => new RedisAvailability(owner._clock, owner._logger),
            this);
    }

    private LeaseQueue QueueOf(int permitLimit)
        => new(new LeaseScript(_deployment, "concurrency", null, permitLimit), _clock, _leaseTelemetry);
}
