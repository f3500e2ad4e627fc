using System.Diagnostics;
using System.Net;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Measures how long a failover affects commands from this process: from the start of the first failed or delayed command to the first
/// success on the new primary. Creates one span for each failover.
/// </summary>
/// <remarks>The span contains the Sentinel messages as events, and links to the spans of the delayed commands.</remarks>
/// <param name="logger">The logger.</param>
/// <param name="isAnnounced">
/// true if Sentinels announce each change of the primary, possibly after this process has noticed it; false for a cluster, which does not
/// announce changes.
/// </param>
internal sealed class FailoverObserver(ILogger logger, TimeProvider clock, bool isAnnounced = true)
{
    // A command that takes longer counts as delayed.
    private static readonly TimeSpan s_stalled = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(250);
    // Other delayed commands may end shortly after the first success. Wait for them, so that the span can link to them.
    private static readonly TimeSpan s_stragglers = TimeSpan.FromMilliseconds(500);
    // The maximum time to wait for the Sentinels' announcement and for the first success, which can come late if the process sends few
    // commands.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(30);

    // The maximum number of links in a failover's span. A failover can delay thousands of commands.
    private const int MaxLinks = 100;

    private readonly Lock _lock = new();
    private readonly long _origin = clock.GetTimestamp();
    private readonly DateTimeOffset _originTime = clock.GetUtcNow();
    private readonly Dictionary<string, Sign> _signs = new(StringComparer.Ordinal);
    private Failover? _failover;
    private long _firstTrouble;
    private volatile bool _alert;
    private volatile FailoverReport[] _recent = [];

    /// <summary>Gets the last failover or planned switchover; null if there was none.</summary>
    public FailoverReport? Last => _recent.FirstOrDefault();

    /// <summary>Gets the last ten failovers and planned switchovers, newest first.</summary>
    public IReadOnlyList<FailoverReport> Recent => _recent;

    /// <summary>Called when a command succeeds. The command started at <paramref name="start"/>.</summary>
    public void OnCommandSucceeded(long start)
    {
        var stalled = clock.GetElapsedTime(start) >= s_stalled;
        if (!_alert && !stalled)
        {
            return;
        }
        lock (_lock)
        {
            if (stalled)
            {
                Trouble(start);
            }
            if (_failover is null)
            {
                // The problem ended without a failover.
                _firstTrouble = 0;
                _alert = _signs.Count > 0;
            }
            else if (_failover.FirstSuccess == 0)
            {
                _failover.FirstSuccess = clock.GetTimestamp();
                _signs.TryAdd("first-success", new Sign(_failover.FirstSuccess, null));
            }
        }
    }

    /// <summary>Called when a command fails because no primary is available. The command started at <paramref name="start"/>.</summary>
    public void OnCommandFailed(long start)
    {
        lock (_lock)
        {
            if (_failover is not { FirstSuccess: > 0 })
            {
                Trouble(start);
                _alert = true;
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
                if (_signs.ContainsKey("sdown") || _signs.ContainsKey("odown"))
                {
                    logger.LogInformation("Sentinel {Sentinel} no longer considers the primary down.",
                        EndPointCollection.ToString(sentinel));
                    _signs.Clear();
                }
                return;
            }
            // These messages never start a failover. They belong to one that has already been reported.
            if (_signs.Count == 0 && message is not ("+sdown" or "+odown" or "+try-failover"))
            {
                return;
            }
            if (message[0] == '+' && _signs.TryAdd(message[1..], new Sign(clock.GetTimestamp(), sentinel)))
            {
                _alert = true;
                if (message is "+sdown" or "+odown")
                {
                    logger.LogWarning("Sentinel {Sentinel} reports {Message} for the primary.",
                        EndPointCollection.ToString(sentinel), message);
                }
            }
        }
    }

    /// <summary>Called when another node becomes the primary.</summary>
    public void OnPrimaryChanged(EndPoint from, EndPoint to, bool planned)
    {
        logger.Log(planned ? LogLevel.Information : LogLevel.Warning, "{Primary} has replaced {Former} as the primary ({Kind}).",
            EndPointCollection.ToString(to), EndPointCollection.ToString(from), planned ? "planned switchover" : "failover");
        FailoverMetrics.Failovers.Add(1, FailoverMetrics.Planned(planned));
        Failover failover;
        lock (_lock)
        {
            if (_failover is not null)
            {
                Complete(_failover);
            }
            _failover = failover = new Failover(from, to, planned, clock.GetTimestamp());
            _recent = [new FailoverReport(EndPointCollection.ToString(from), EndPointCollection.ToString(to), planned, Time(failover.At),
                IsOver: false, Blackout: null), .. _recent.Take(9)];
            _signs["followed"] = new Sign(failover.At, null);
            _alert = true;
        }
        _ = CompleteAsync(failover);
    }

    /// <summary>Called when the current failover has delayed a command. Links the failover's span to the command.</summary>
    public void OnCommandDelayed(ActivityContext command)
    {
        lock (_lock)
        {
            if (_failover?.DelayedCommands is { Count: < MaxLinks } heldUp)
            {
                heldUp.Add(command);
            }
        }
    }

    private async Task CompleteAsync(Failover failover)
    {
        while (true)
        {
            await Task.Delay(s_look, clock).ConfigureAwait(false);
            lock (_lock)
            {
                if (!ReferenceEquals(_failover, failover))
                {
                    return;
                }
                var over = failover.FirstSuccess > 0 && clock.GetElapsedTime(failover.FirstSuccess) > s_stragglers;
                if ((over && (!isAnnounced || _signs.ContainsKey("switch-master"))) || clock.GetElapsedTime(failover.At) > s_patience)
                {
                    Complete(failover);
                    return;
                }
            }
        }
    }

    /// <summary>
    /// Reports a failover after it has ended, with one log entry, one metric and one span. Anything else that should happen once per
    /// failover belongs here.
    /// </summary>
    private void Complete(Failover failover)
    {
        TimeSpan? blackout = _firstTrouble > 0 && failover.FirstSuccess > 0
            ? clock.GetElapsedTime(_firstTrouble, failover.FirstSuccess) : null;
        var begin = _signs.Values.Min(s => s.At);
        begin = _firstTrouble > 0 ? Math.Min(begin, _firstTrouble) : begin;
        // The span has no parent, because a failover does not belong to a request.
        Activity.Current = null;
        using (var activity = CoordinationDiagnostics.ActivitySource.StartActivity(
            "redis failover", ActivityKind.Internal, default(ActivityContext), startTime: Time(begin)))
        {
            activity?.SetTag("db.system.name", "redis");
            activity?.SetTag("redis.failover.planned", failover.Planned);
            activity?.SetTag("redis.failover.from", EndPointCollection.ToString(failover.From));
            activity?.SetTag("redis.failover.to", EndPointCollection.ToString(failover.To));
            activity?.SetTag("redis.failover.blackout", blackout?.TotalSeconds);
            failover.DelayedCommands.ForEach(command => activity?.AddLink(new ActivityLink(command)));
            foreach (var (name, sign) in _signs.OrderBy(s => s.Value.At))
            {
                activity?.AddEvent(new ActivityEvent(name, Time(sign.At),
                    sign.Sentinel is null ? null
                    : new ActivityTagsCollection { ["redis.sentinel"] = EndPointCollection.ToString(sign.Sentinel) }));
            }
            activity?.SetEndTime(Time(_signs.Values.Max(s => s.At)).UtcDateTime);
        }
        var (from, to) = (EndPointCollection.ToString(failover.From), EndPointCollection.ToString(failover.To));
        if (blackout is { } measured)
        {
            logger.LogInformation(
                "The {Kind} from {Former} to {Primary} has ended. Commands from this process were blocked for {Blackout:0.000} s.",
                failover.Kind, from, to, measured.TotalSeconds);
            FailoverMetrics.Blackout.Record(measured.TotalSeconds, FailoverMetrics.Planned(failover.Planned));
        }
        else
        {
            logger.LogInformation("The {Kind} from {Former} to {Primary} has ended. No command from this process was delayed.",
                failover.Kind, from, to);
        }
        _recent = [_recent[0] with { IsOver = true, Blackout = blackout }, .. _recent[1..]];
        _failover = null;
        _firstTrouble = 0;
        _signs.Clear();
        _alert = false;
    }

    private void Trouble(long start) => _firstTrouble = _firstTrouble == 0 ? start : Math.Min(_firstTrouble, start);

    private DateTimeOffset Time(long ticks) => _originTime + clock.GetElapsedTime(_origin, ticks);

    private readonly record struct Sign(long At, EndPoint? Sentinel);

    private sealed record Failover(EndPoint From, EndPoint To, bool Planned, long At)
    {
        public string Kind => Planned ? "planned switchover" : "failover";

        public long FirstSuccess { get; set; }

        public List<ActivityContext> DelayedCommands { get; } = [];
    }
}
