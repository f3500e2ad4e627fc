using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Reads the state of all groups in one partition of a stream. Safe for concurrent use.</summary>
/// <remarks>
/// While no group has work, all callers share the last reading. That reading expires when the next timer is due, or when a message
/// wakes the consumers. Such a message can be lost, so a reading also has a maximum age.
/// </remarks>
internal sealed class PartitionMonitor : IAsyncDisposable
{
    private static readonly TimeSpan s_subscribePause = TimeSpan.FromSeconds(5);

    private readonly RedisDeployment _deployment;
    private readonly StreamPart _part;
    private readonly ILogger _logger;
    private readonly BackgroundWork _listening;
    private volatile IdleReading? _idle;
    private volatile bool _isSubscribed;
    private long _wakeUps;

    public PartitionMonitor(RedisDeployment deployment, StreamPart part, ILogger logger)
    {
        _deployment = deployment;
        _part = part;
        _logger = logger;
        _listening = new(this, KeepListeningAsync);
    }

    /// <summary>Returns the state of each group, without the number of its consumers.</summary>
    public async Task<IReadOnlyList<ConsumerGroupStatus>> ReadAsync(EventStream stream, CancellationToken cancellationToken)
    {
        if (_idle is { } idle && await IsCurrentAsync(idle, cancellationToken).ConfigureAwait(false))
        {
            return idle.Groups;
        }

        _idle = null;
        var wakeUps = Interlocked.Read(ref _wakeUps);
        await stream.Layout.EnsureAsync(_deployment, store: false, cancellationToken).ConfigureAwait(false);
        var names = await RedisGroup.ListNamesAsync(_deployment, [_part], cancellationToken).ConfigureAwait(false);
        var reading = names.Select(name => new RedisGroup(_deployment, _part, name).ReadAsync(cancellationToken));
        var replies = await Task.WhenAll(reading).ConfigureAwait(false);
        var readings = replies.OfType<GroupReading>().ToList();
        var groups = readings.ConvertAll(one => one.Status);
        if (groups.TrueForAll(group => group is { Lag: 0, Pending: 0, DeadLetters: 0 }))
        {
            var lifetime = readings.Select(one => one.UntilNextTimer).Append(MaxAgeIn(stream)).Min()!.Value;
            _idle = new IdleReading(groups, wakeUps, new Deadline(_deployment.Clock, lifetime));
            _listening.Start();
        }

        return groups;
    }

    public ValueTask DisposeAsync() => _listening.DisposeAsync();

    // With more partitions, each is read less often, so that an idle stream costs about the same.
    private static TimeSpan MaxAgeIn(EventStream stream) => TimeSpan.FromSeconds(Math.Min(10 * stream.Parts.Count, 60));

    private async Task<bool> IsCurrentAsync(IdleReading idle, CancellationToken cancellationToken)
    {
        var primary = _deployment.PrimaryOf(_part.Key);
        if (idle.Expiry.HasPassed || !_isSubscribed || !primary.Connection.IsConnected)
        {
            return false;
        }

        var isAlive = await primary.SubscriptionProbe.IsAliveAsync(cancellationToken).ConfigureAwait(false);
        return isAlive && idle.WakeUps == Interlocked.Read(ref _wakeUps);
    }

    private Task KeepListeningAsync(CancellationToken stopping) => Loop.KeepRunningAsync(
        s_subscribePause,
        _deployment.Clock,
        () => ListenAsync(stopping),
        e => _logger.LogDebug(e, "Could not subscribe to the changes of {Stream}. Its state is polled instead.", _part.Key),
        stopping);

    private async Task ListenAsync(CancellationToken stopping)
    {
        try
        {
            await new StreamWakeUps(_deployment, _part, group: null, _logger)
                .ListenAsync(() => Interlocked.Increment(ref _wakeUps), () => _isSubscribed = true, stopping)
                .ConfigureAwait(false);
        }
        finally
        {
            _isSubscribed = false;
        }
    }

    /// <param name="Groups">The state of each group.</param>
    /// <param name="WakeUps">The number of messages that had arrived before the reading began.</param>
    /// <param name="Expiry">The time at which the reading ends even without a message.</param>
    private sealed record IdleReading(IReadOnlyList<ConsumerGroupStatus> Groups, long WakeUps, Deadline Expiry);
}
