using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Promotes a replica without losing a write, for example before maintenance. The old primary becomes a replica.</summary>
/// <remarks>
/// Writes from this library wait during the switchover and then continue on the new primary. If the switchover fails
/// before the promotion, they continue on the old primary. Safe for concurrent use. If two switchovers of the same
/// primary run at the same time, one of them fails.
/// </remarks>
public sealed class PlannedSwitchover
{
    private readonly TimeProvider _clock;
    private readonly ConfigurationOptions _options;
    private readonly string? _service;
    private readonly ILogger _logger;

    /// <summary>Initializes a new instance of the <see cref="PlannedSwitchover"/> class, without connecting.</summary>
    /// <param name="options">The credentials, and either the Sentinels with the service name, or some nodes of a cluster.</param>
    /// <param name="logger">The logger.</param>
    /// <param name="clock">The clock for pauses and time limits; null for the system clock.</param>
    public PlannedSwitchover(ConfigurationOptions options, ILogger<PlannedSwitchover> logger, TimeProvider? clock = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(logger);
        _service = options.ServiceName;
        _options = options.Clone();
        RedisConnectionDefaults.Apply(_options);
        _options.ServiceName = null;
        _logger = logger;
        _clock = clock ?? TimeProvider.System;
    }

    /// <summary>Pauses writes, waits until all replicas have caught up, and lets a Sentinel promote one of them.</summary>
    /// <remarks>
    /// The call announces the switchover in the key <c>redis:switchover</c>, which expires after some seconds. Writes
    /// from other clients wait too, but then fail with a <c>READONLY</c> error.
    /// </remarks>
    /// <param name="maxPause">
    /// The maximum time for which writes are paused, from 100 ms to 1 hour; null for 3 s. A switchover that takes longer fails.
    /// </param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It has no effect once the promotion has been requested.
    /// </param>
    /// <returns>The old primary, the new primary, and the time for which writes were paused.</returns>
    /// <exception cref="SwitchoverException">
    /// The switchover failed, or it may have lost writes. <see cref="SwitchoverException.Promoted"/> is true if a
    /// replica is known to have been promoted.
    /// </exception>
    /// <exception cref="OperationCanceledException">
    /// The switchover was cancelled before the promotion. Writes continue on the old primary.
    /// </exception>
    public Task<PlannedSwitchoverResult> RunAsync(TimeSpan? maxPause = null, CancellationToken cancellationToken = default)
    {
        if (string.IsNullOrEmpty(_service))
        {
            throw new SwitchoverException(
                "The connection string has no serviceName, so there are no Sentinels. For a cluster, call RunForShardAsync.");
        }

        maxPause ??= TimeSpan.FromSeconds(3);
        OptionRange.CheckTime(maxPause.Value, TimeSpan.FromMilliseconds(100), OptionRange.MaxReplyTime, nameof(maxPause));
        return new SentinelSwitchover(_service, maxPause.Value, _options, _logger, _clock).RunAsync(cancellationToken);
    }

    /// <summary>Promotes a replica of one shard of a Redis Cluster. Writes are paused for at most 5 s.</summary>
    /// <remarks>
    /// If the replica has won an election recently, the call first waits for up to four times <c>cluster-node-timeout</c>.
    /// The user needs permission for <c>CLUSTER</c>, <c>ROLE</c>, <c>CLIENT LIST</c> and <c>CONFIG GET</c> on all nodes.
    /// </remarks>
    /// <param name="key">Any key that belongs to the shard. It does not have to exist.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It has no effect once the promotion has been requested.
    /// </param>
    /// <inheritdoc cref="RunAsync"/>
    public Task<PlannedSwitchoverResult> RunForShardAsync(RedisKey key, CancellationToken cancellationToken = default)
        => new ShardSwitchover(KeySlot.Of(key), _options, _logger, _clock).RunAsync(cancellationToken);
}
