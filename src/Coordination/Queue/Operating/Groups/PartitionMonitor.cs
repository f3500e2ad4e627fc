using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads the state of all groups in one partition of a stream. Safe for concurrent use.</summary>
/// <remarks>
/// Concurrent callers share a reading. While no group has work, later samples reuse it too, until the next timer is due or a message
/// wakes the consumers. Such a message can be lost, so a reading also has a maximum age.
/// </remarks>
internal sealed class PartitionMonitor : IAsyncDisposable
{
    private static readonly TimeSpan s_subscribePause = TimeSpan.FromSeconds(5);

    // A slower reading may wait for a primary that has been replaced, and the replies that it has so far are out of date.
    private static readonly TimeSpan s_joinPeriod = TimeSpan.FromSeconds(2);

    private readonly RedisDeployment _deployment;
    private readonly StreamPart _part;
    private readonly ILogger _logger;
    private readonly BackgroundWork _listening;
    private readonly Lock _lock = new();
    private volatile Reading? _latest;
    private volatile bool _isSubscribed;
    private long _wakeUps;

    public PartitionMonitor(RedisDeployment deployment, StreamPart part, ILogger logger)
    {
        _deployment = deployment;
        _part = part;
        _logger = logger;
        _listening = new(this, KeepListeningAsync);
    }

    /// <summary>Returns the current state of each group, without the number of its consumers.</summary>
    public async Task<IReadOnlyList<ConsumerGroupStatus>> ReadAsync(EventStream stream, CancellationToken cancellationToken)
    {
        var snapshot = await JoinOrStartReading(stream).Result.WaitAsync(cancellationToken).ConfigureAwait(false);
        return snapshot.Groups;
    }

    /// <summary>Returns a recent state of each group, without the number of its consumers.</summary>
    public async Task<IReadOnlyList<ConsumerGroupStatus>> SampleAsync(EventStream stream, CancellationToken cancellationToken)
    {
        if (await ReuseIdleReadingAsync(stream, cancellationToken).ConfigureAwait(false) is { } unchanged)
        {
            return unchanged;
        }

        var groups = await ReadAsync(stream, cancellationToken).ConfigureAwait(false);
        if (groups.All(IsIdle))
        {
            _listening.Start();
        }

        return groups;
    }

    /// <summary>Makes the next caller start a new reading.</summary>
    public void Invalidate()
    {
        lock (_lock)
        {
            _latest = null;
        }
    }

    public ValueTask DisposeAsync() => _listening.DisposeAsync();

    private static bool IsIdle(ConsumerGroupStatus group) => group is { Lag: 0, Pending: 0 };

    // With more partitions, each is read less often, so that an idle stream costs about the same.
    private static TimeSpan MaxAgeIn(EventStream stream) => TimeSpan.FromSeconds(Math.Min(10 * stream.Parts.Count, 60));

    private TimeSpan AgeOf(Reading reading) => _deployment.Clock.GetElapsedTime(reading.StartedAt);

    private Reading JoinOrStartReading(EventStream stream)
    {
        lock (_lock)
        {
            if (_latest is { Result.IsCompleted: false } running && AgeOf(running) < s_joinPeriod)
            {
                return running;
            }

            var startedAt = _deployment.Clock.GetTimestamp();
            var wakeUps = Interlocked.Read(ref _wakeUps);

            // With the token of the first caller, its cancellation would fail the others too.
            var result = Background.Start(() => ReadGroupsAsync(stream, _listening.Stopping)).Observed();
            var started = new Reading(result, startedAt, wakeUps);
            _latest = started;
            return started;
        }
    }

    private async Task<Snapshot> ReadGroupsAsync(EventStream stream, CancellationToken stopping)
    {
        await stream.Layout.EnsureAsync(_deployment, store: false, stopping).ConfigureAwait(false);
        var names = await RedisGroup.ListNamesAsync(_deployment, [_part], stopping).ConfigureAwait(false);
        var queries = names.Select(name => new RedisGroup(_deployment, _part, name).ReadAsync(stopping));
        var replies = await Task.WhenAll(queries).ConfigureAwait(false);
        var found = replies.OfType<GroupReading>().ToList();
        return new Snapshot(found.ConvertAll(group => group.Status), found.Min(group => group.UntilNextTimer));
    }

    /// <summary>Returns the groups of the latest reading if they had no work, and nothing has changed since; otherwise, null.</summary>
    private async Task<IReadOnlyList<ConsumerGroupStatus>?> ReuseIdleReadingAsync(EventStream stream, CancellationToken cancellationToken)
    {
        if (_latest is not { Result.IsCompletedSuccessfully: true } reading)
        {
            return null;
        }

        var (groups, untilNextTimer) = await reading.Result.ConfigureAwait(false);
        var age = AgeOf(reading);
        var hasExpired = age >= MaxAgeIn(stream) || age >= untilNextTimer;
        if (hasExpired || !groups.All(IsIdle))
        {
            return null;
        }

        if (!await IsListeningAsync(cancellationToken).ConfigureAwait(false))
        {
            return null;
        }

        if (await HaveDeadLettersChangedAsync(groups, cancellationToken).ConfigureAwait(false))
        {
            return null;
        }

        return reading.WakeUps == Interlocked.Read(ref _wakeUps) ? groups : null;
    }

    private async Task<bool> IsListeningAsync(CancellationToken cancellationToken)
    {
        var primary = _deployment.PrimaryOf(_part.Key);
        if (!_isSubscribed || !primary.Connection.IsConnected)
        {
            return false;
        }

        return await primary.SubscriptionProbe.IsAliveAsync(cancellationToken).ConfigureAwait(false);
    }

    // A message announces the event that becomes a dead letter, but none announces the deletion of a dead letter.
    private async Task<bool> HaveDeadLettersChangedAsync(IReadOnlyList<ConsumerGroupStatus> groups, CancellationToken cancellationToken)
    {
        if (groups.All(group => group.DeadLetters == 0))
        {
            return false;
        }

        var key = StreamKeys.DeadLettersOf(_part.Key);
        var count = await _deployment.RunAsync(
            key,
            database => database.StreamLengthAsync(key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        return groups.Any(group => group.DeadLetters != count);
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

    /// <param name="Result">The task that reads the groups. It may still be running.</param>
    /// <param name="StartedAt">The timestamp at which the reading began.</param>
    /// <param name="WakeUps">The number of messages that had arrived before the reading began.</param>
    private sealed record Reading(Task<Snapshot> Result, long StartedAt, long WakeUps);

    /// <param name="Groups">The state of each group.</param>
    /// <param name="UntilNextTimer">The time until the next timer is due; null if there is none.</param>
    private sealed record Snapshot(IReadOnlyList<ConsumerGroupStatus> Groups, TimeSpan? UntilNextTimer);
}
