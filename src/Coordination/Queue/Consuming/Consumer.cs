using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination.Queue;

/// <summary>
/// Runs one instance of a group in one stream. Its loop returns finished events to the queue, and takes only as many new
/// ones as its free workers can start.
/// </summary>
/// <remarks>The loop uses the real clock, because the queue decides when work is due.</remarks>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle, and a late handler may still release it.")]
internal sealed class Consumer
{
    // The time that the queue gets to take the events back, when there is no more handler to wait for.
    private static readonly TimeSpan s_releaseTimeout = TimeSpan.FromSeconds(3);

    // A worker that has been busy for this long is not expected to become free soon.
    private static readonly TimeSpan s_longRun = TimeSpan.FromSeconds(1);

    private readonly GroupContext _group;
    private readonly IEventQueue _queue;
    private readonly Worker _worker;
    private readonly ConsumerPartition[] _partitions;
    private readonly Dictionary<EventRun, Task> _working = [];
    private readonly SemaphoreSlim _changed = new(0);
    private long? _stoppingSince;
    private long? _releasingSince;
    private int _firstPartition;

    // The number of handlers that still run although they have lost their events.
    private volatile int _abandoned;

    public Consumer(GroupContext group, IEventQueue queue)
    {
        _group = group;
        _queue = queue;
        _worker = new Worker(group, Wake);
        _partitions = [.. group.Stream.Parts.Select(part => new ConsumerPartition(group, queue, part, Wake))];
    }

    public ConsumerGroupRegistration Registration => new(_group.Stream.Name, _group.Name);

    /// <summary>Gets a finding for each problem that degrades the health.</summary>
    public IEnumerable<Finding> Findings
    {
        get
        {
            var findings = _group.Failures.Findings;
            if (_abandoned == 0)
            {
                return findings;
            }

            var key = $"abandoned-handlers:{_group.Stream.Name}:{_group.Name}";
            var text = $"{_abandoned} handlers of group {_group.Name} of {_group.Stream.Name} have exceeded the HandlerTimeout "
                + "or lost their events, and ignore their cancellation.";
            return findings.Append(new Finding(FindingSeverity.Warning, "Failing", key, text));
        }
    }

    private bool IsStopping => _stoppingSince is not null;

    private bool IsDrainOver => _stoppingSince is { } since && Stopwatch.GetElapsedTime(since) >= _group.Options.DrainTimeout;

    // Abandoned handlers free their workers only up to a bound, so that they cannot use up the instance's memory.
    private int FreeWorkers
        => _group.Options.MaxConcurrency - _working.Count + Math.Min(_abandoned, _group.Options.MaxConcurrency);

    /// <inheritdoc cref="IEventQueue.CreateAsync"/>
    public Task CreateAsync(CancellationToken cancellationToken) => _queue.CreateAsync(cancellationToken);

    /// <summary>Consumes events until the instance stops.</summary>
    /// <param name="stopping">The token after which no handler starts. Running ones are cancelled after the drain timeout.</param>
    /// <param name="outOfTime">The token after which a cancelled handler loses its event, although it has not returned.</param>
    /// <returns>A task that completes when the instance has stopped. It does not fail when Redis is unavailable.</returns>
    /// <exception cref="PartitionException">The stream is partitioned differently in Redis.</exception>
    public Task RunAsync(CancellationToken stopping, CancellationToken outOfTime) => Background.Run(async () =>
    {
        _group.Stopping = stopping;
        using var stopped = new CancellationTokenSource();
        using var registration = stopping.Register(Wake);

        // The loop also cancels the handlers after the drain timeout, but it may be waiting for a logger or a thread.
        var never = Timeout.InfiniteTimeSpan;
        var clock = DeadlineClock.For(TimeProvider.System);
        using var drain = Background.Start(() => clock.CreateTimer(_ => CancelForShutdown(), state: null, never, never));
        using var onStop = stopping.Register(() => drain.Change(_group.Options.DrainTimeout, never));
        var watching = _queue.WatchAsync(number => _partitions[number].Notify(), stopped.Token);
        try
        {
            await LoopAsync(stopping, outOfTime, stopped.Token).ConfigureAwait(false);
        }
        finally
        {
            await stopped.CancelAsync().ConfigureAwait(false);
            await watching.ConfigureAwait(false);
        }
    });

    private async Task LoopAsync(CancellationToken stopping, CancellationToken outOfTime, CancellationToken stopped)
    {
        while (true)
        {
            if (stopping.IsCancellationRequested && !IsStopping)
            {
                _stoppingSince = Stopwatch.GetTimestamp();
                Array.ForEach(_partitions, partition => partition.Stop());
            }

            var isOutOfTime = IsStopping && outOfTime.IsCancellationRequested;
            SuperviseWorkers(isOutOfTime);
            foreach (var partition in _partitions)
            {
                StartRuns(partition.TakeReply());
            }

            if (IsStopping && HasStopped(isOutOfTime))
            {
                return;
            }

            StartExchanges(stopped);
            await _changed.WaitAsync(SleepMilliseconds(), CancellationToken.None).ConfigureAwait(false);
        }
    }

    private void CancelForShutdown() => Array.ForEach(_partitions, partition => partition.CancelForShutdown());

    private bool HasStopped(bool isOutOfTime)
    {
        if (Array.TrueForAll(_partitions, partition => partition.HasNoEvents))
        {
            return true;
        }

        // Redis may be unavailable. Other instances then take the events over later.
        if (isOutOfTime || (IsDrainOver && _working.Keys.All(run => run.HasEnded)))
        {
            _releasingSince ??= Stopwatch.GetTimestamp();
        }

        return _releasingSince is { } since && Stopwatch.GetElapsedTime(since) > s_releaseTimeout;
    }

    private void Wake()
    {
        // Without the barrier, the loop could consume the last signal without seeing the caller's change.
        Interlocked.MemoryBarrier();
        if (_changed.CurrentCount == 0)
        {
            _changed.Release();
        }
    }

    private void SuperviseWorkers(bool isOutOfTime)
    {
        var mustCancel = isOutOfTime || IsDrainOver;
        var abandoned = 0;
        foreach (var (run, working) in _working)
        {
            if (working.IsCompleted)
            {
                run.End();
                _working.Remove(run);
                continue;
            }

            if (mustCancel)
            {
                run.CancelForShutdown();
            }
            else if (run.MayStall && (IsStopping || run.Age > EventRun.MaxAge))
            {
                run.Shorten();
                _worker.ExpectSlowHandlers();
            }

            // Otherwise, the next event of the key would start in another instance while this handler cleans up.
            var mayCleanUp = run.IsCancelledByShutdown || run is { IsCutOff: true, Limit.HasTimedOut: false };
            var keepsEvent = mayCleanUp && !isOutOfTime;
            if (!run.HasEnded && !keepsEvent && run.Limit.IsOverdue())
            {
                run.End();
            }

            abandoned += run.HasEnded ? 1 : 0;
        }

        _abandoned = abandoned;
    }

    private void StartRuns(ExchangeReply? reply)
    {
        foreach (var run in reply?.Runs ?? [])
        {
            // Other partitions may have used the workers while this reply was late.
            if (IsStopping || FreeWorkers <= 0)
            {
                run.End();
                continue;
            }

            if (HasTooManyAbandoned(run))
            {
                run.HoldTenant(_group.Options.HeartbeatInterval);
                continue;
            }

            var working = Background.Run(() => _worker.RunAsync(run, reply!.Unreadable));
            _working.Add(run, working);
            working.ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(Wake);
        }
    }

    /// <summary>Returns true if the abandoned handlers of the run's tenant could otherwise take all workers.</summary>
    private bool HasTooManyAbandoned(EventRun run)
    {
        if (_abandoned == 0 || !_group.Routes.HasFairnessKey || run.Tenant is not { Length: > 0 } tenant)
        {
            return false;
        }

        return _working.Keys.Count(other => other.HasEnded && other.Tenant == tenant) > _group.Options.KeyConcurrency;
    }

    /// <summary>Divides the free workers among the partitions that have work, and makes the calls that are due.</summary>
    private void StartExchanges(CancellationToken stopped)
    {
        var backlogShare = WorkersForEachBacklog();
        var reserved = _partitions.Sum(partition => partition.ReservedWorkers(backlogShare));
        var free = _group.IsSuspended ? 0 : FreeWorkers - reserved;
        var askers = _partitions.Count(partition => partition.WantsWorkers);
        var share = (int)Math.Ceiling((double)free / Math.Max(1, askers));
        var first = _firstPartition;
        for (var i = 0; i < _partitions.Length; i++)
        {
            var number = (first + i) % _partitions.Length;
            var partition = _partitions[number];
            var wanted = partition.HasBacklog ? Math.Max(share, backlogShare) : share;
            var workers = free > 0 && partition.WantsWorkers ? Math.Min(wanted, free) : 0;
            if (workers > 0)
            {
                free -= workers;
                _firstPartition = number + 1;
            }

            partition.ExchangeIfDue(workers, _worker.RunLength(partition.HasBacklog), stopped);
        }
    }

    /// <summary>
    /// Divides the available workers evenly among the busy partitions, and returns the number for each. Workers that will
    /// probably finish soon count as available.
    /// </summary>
    private int WorkersForEachBacklog()
    {
        var available = FreeWorkers + _working.Keys.Count(run => run.Age < s_longRun);
        var busyPartitions = _partitions.Count(partition => partition.HasBacklog || partition.WantsWorkers);
        return available / Math.Max(1, busyPartitions);
    }

    private int SleepMilliseconds()
    {
        var sleep = _partitions.Min(partition => partition.TimeUntilDue).TotalMilliseconds;
        if (IsStopping || _working.Keys.Any(run => run.MayStall))
        {
            sleep = Math.Min(sleep, EventRun.MaxAge.TotalMilliseconds);
        }

        return (int)Math.Ceiling(Math.Max(0, sleep));
    }
}
