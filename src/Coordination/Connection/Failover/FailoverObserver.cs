using System.Diagnostics;
using System.Net;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Measures how long a failover affects commands from this instance: from the start of the first failed or delayed
/// command to the first success on the new primary. Creates one span for each failover.
/// </summary>
/// <remarks>
/// The span contains the Sentinel messages as events, and links to the spans of the delayed commands.
/// </remarks>
/// <param name="logger">The logger.</param>
/// <param name="isAnnounced">
/// true if Sentinels announce each change of the primary, possibly after this instance has noticed it; false for a
/// cluster, which does not announce changes.
/// </param>
internal sealed class FailoverObserver(ILogger logger, TimeProvider clock, bool isAnnounced = true)
{
    // A command that takes longer counts as delayed.
    private static readonly TimeSpan s_delayThreshold = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(250);

    // Other delayed commands may end shortly after the first success. Wait for them, so that the span can link to them.
    private static readonly TimeSpan s_settlePeriod = TimeSpan.FromMilliseconds(500);

    // The maximum time to wait for the Sentinels' announcement and for the first success, which can come late if the
    // instance sends few commands.
    private static readonly TimeSpan s_completionTimeout = TimeSpan.FromSeconds(30);

    // The maximum number of links in a failover's span. A failover can delay thousands of commands.
    private const int MaxLinks = 100;
    private const int MaxRecent = 10;

    private readonly Lock _lock = new();
    private readonly long _origin = clock.GetTimestamp();
    private readonly DateTimeOffset _originTime = clock.GetUtcNow();
    private readonly Dictionary<string, Milestone> _milestones = new(StringComparer.Ordinal);
    private Failover? _failover;
    private long _firstDelayedAt;
    private volatile bool _isFailoverSuspected;
    private volatile FailoverReport[] _recent = [];

    /// <summary>Gets the last failover or planned switchover; null if there was none.</summary>
    public FailoverReport? Last => _recent.FirstOrDefault();

    /// <summary>Gets the last ten failovers and planned switchovers, newest first.</summary>
    public IReadOnlyList<FailoverReport> Recent => _recent;

    /// <summary>Called when a command succeeds. The command started at <paramref name="start"/>.</summary>
    public void OnCommandSucceeded(long start)
    {
        var isDelayed = clock.GetElapsedTime(start) >= s_delayThreshold;
        if (!_isFailoverSuspected && !isDelayed)
        {
            return;
        }

        lock (_lock)
        {
            if (isDelayed)
            {
                RecordDelay(start);
            }

            if (_failover is null)
            {
                // The problem ended without a failover.
                _firstDelayedAt = 0;
                _isFailoverSuspected = _milestones.Count > 0;
            }
            else if (_failover.FirstSuccess == 0)
            {
                _failover.FirstSuccess = clock.GetTimestamp();
                _milestones.TryAdd("first-success", new Milestone(_failover.FirstSuccess, null));
            }
        }
    }

    /// <summary>
    /// Called when a command fails because no primary is available. The command started at <paramref name="start"/>.
    /// </summary>
    public void OnCommandFailed(long start)
    {
        lock (_lock)
        {
            if (_failover is not { FirstSuccess: > 0 })
            {
                RecordDelay(start);
                _isFailoverSuspected = true;
            }
        }
    }

    /// <summary>Called when a Sentinel sends a message about the primary.</summary>
    public void OnSentinelMessage(EndPoint sentinel, string message)
    {
        lock (_lock)
        {
            if (message is "-sdown" or "-odown" && _failover is null)
            {
                // Valkey sends this message at the start of each manual failover, although the primary was never down.
                if (_milestones.ContainsKey("sdown") || _milestones.ContainsKey("odown"))
                {
                    logger.LogInformation(
                        "Sentinel {Sentinel} no longer considers the primary down.",
                        EndPointCollection.ToString(sentinel));
                    _milestones.Clear();
                }

                return;
            }

            // These messages never start a failover. They belong to one that has already been reported.
            if (_milestones.Count == 0 && message is not ("+sdown" or "+odown" or "+try-failover"))
            {
                return;
            }

            if (message[0] == '+' && _milestones.TryAdd(message[1..], new Milestone(clock.GetTimestamp(), sentinel)))
            {
                _isFailoverSuspected = true;
                if (message is "+sdown" or "+odown")
                {
                    logger.LogWarning(
                        "Sentinel {Sentinel} reports {Message} for the primary.",
                        EndPointCollection.ToString(sentinel),
                        message);
                }
            }
        }
    }

    /// <summary>Called when another node becomes the primary.</summary>
    public void OnPrimaryChanged(EndPoint from, EndPoint to, bool planned)
    {
        var former = EndPointCollection.ToString(from);
        var primary = EndPointCollection.ToString(to);
        logger.Log(
            planned ? LogLevel.Information : LogLevel.Warning,
            "{Primary} has replaced {Former} as the primary ({Kind}).",
            primary,
            former,
            KindOf(planned));
        FailoverMetrics.Failovers.Add(1, FailoverMetrics.Planned(planned));
        Failover failover;
        lock (_lock)
        {
            if (_failover is not null)
            {
                Complete(_failover);
            }

            failover = new Failover(former, primary, planned, clock.GetTimestamp());
            _failover = failover;

            var report = new FailoverReport(
                former,
                primary,
                planned,
                TimeOf(failover.At),
                IsOver: false,
                Blackout: null);
            _recent = [report, .. _recent.Take(MaxRecent - 1)];
            _milestones["followed"] = new Milestone(failover.At, null);
            _isFailoverSuspected = true;
        }

        _ = CompleteAsync(failover);
    }

    /// <summary>
    /// Called when the current failover has delayed a command. Links the failover's span to the command.
    /// </summary>
    public void OnCommandDelayed(ActivityContext command)
    {
        lock (_lock)
        {
            if (_failover?.DelayedCommands is { Count: < MaxLinks } delayed)
            {
                delayed.Add(command);
            }
        }
    }

    private static string KindOf(bool planned) => planned ? "planned switchover" : "failover";

    private async Task CompleteAsync(Failover failover)
    {
        while (true)
        {
            await Task.Delay(s_pollInterval, clock).ConfigureAwait(false);
            lock (_lock)
            {
                if (!ReferenceEquals(_failover, failover))
                {
                    return;
                }

                if (IsOver(failover))
                {
                    Complete(failover);
                    return;
                }
            }
        }
    }

    private bool IsOver(Failover failover)
    {
        if (clock.GetElapsedTime(failover.At) > s_completionTimeout)
        {
            return true;
        }

        var hasSettled = failover.FirstSuccess > 0 && clock.GetElapsedTime(failover.FirstSuccess) > s_settlePeriod;
        var awaitsAnnouncement = isAnnounced && !_milestones.ContainsKey("switch-master");
        return hasSettled && !awaitsAnnouncement;
    }

    /// <summary>
    /// Reports a failover after it has ended, with one log entry, one metric and one span. Anything else that should
    /// happen once per failover belongs here.
    /// </summary>
    private void Complete(Failover failover)
    {
        TimeSpan? blackout = null;
        if (_firstDelayedAt > 0 && failover.FirstSuccess > 0)
        {
            blackout = clock.GetElapsedTime(_firstDelayedAt, failover.FirstSuccess);
        }

        RecordSpan(failover, blackout);
        if (blackout is { } measured)
        {
            logger.LogInformation(
                "The {Kind} from {Former} to {Primary} has ended. "
                + "Commands from this process were blocked for {Blackout:0.000} s.",
                KindOf(failover.Planned),
                failover.From,
                failover.To,
                measured.TotalSeconds);
            FailoverMetrics.Blackout.Record(measured.TotalSeconds, FailoverMetrics.Planned(failover.Planned));
        }
        else
        {
            logger.LogInformation(
                "The {Kind} from {Former} to {Primary} has ended. No command from this process was delayed.",
                KindOf(failover.Planned),
                failover.From,
                failover.To);
        }

        _recent = [_recent[0] with { IsOver = true, Blackout = blackout }, .. _recent[1..]];
        _failover = null;
        _firstDelayedAt = 0;
        _milestones.Clear();
        _isFailoverSuspected = false;
    }

    private void RecordSpan(Failover failover, TimeSpan? blackout)
    {
        var start = _milestones.Values.Min(milestone => milestone.At);
        if (_firstDelayedAt > 0)
        {
            start = Math.Min(start, _firstDelayedAt);
        }

        // The span has no parent, because a failover does not belong to a request.
        Activity.Current = null;
        var activity = CoordinationDiagnostics.ActivitySource.StartSafely(
            "redis failover",
            ActivityKind.Internal,
            default(ActivityContext),
            startTime: TimeOf(start));
        using var spanEnd = activity.StopAtExit();
        if (activity is null)
        {
            return;
        }

        activity.SetTag("db.system.name", "redis");
        activity.SetTag("redis.failover.planned", failover.Planned);
        activity.SetTag("redis.failover.from", failover.From);
        activity.SetTag("redis.failover.to", failover.To);
        activity.SetTag("redis.failover.blackout", blackout?.TotalSeconds);
        foreach (var command in failover.DelayedCommands)
        {
            activity.AddLink(new ActivityLink(command));
        }

        foreach (var (name, milestone) in _milestones.OrderBy(entry => entry.Value.At))
        {
            activity.AddEvent(new ActivityEvent(name, TimeOf(milestone.At), milestone.ToTags()));
        }

        var end = _milestones.Values.Max(milestone => milestone.At);
        activity.SetEndTime(TimeOf(end).UtcDateTime);
    }

    private void RecordDelay(long start)
        => _firstDelayedAt = _firstDelayedAt == 0 ? start : Math.Min(_firstDelayedAt, start);

    private DateTimeOffset TimeOf(long ticks) => _originTime + clock.GetElapsedTime(_origin, ticks);

    private readonly record struct Milestone(long At, EndPoint? Sentinel)
    {
        public ActivityTagsCollection? ToTags()
            => Sentinel is null ? null : new() { ["redis.sentinel"] = EndPointCollection.ToString(Sentinel) };
    }

    private sealed record Failover(string From, string To, bool Planned, long At)
    {
        public long FirstSuccess { get; set; }

        public List<ActivityContext> DelayedCommands { get; } = [];
    }
}
