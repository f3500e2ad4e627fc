using System.Diagnostics;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Queue;

/// <summary>
/// Keeps a consumer's runs from one partition, and decides when to call the queue there. Only the consumer's loop may
/// use it, except for <see cref="Notify"/> and <see cref="CancelForShutdown"/>.
/// </summary>
internal sealed class ConsumerPartition(GroupContext group, IEventQueue queue, StreamPart part, Action wake)
{
    private const string Reading = "read";
    private const string Decoding = "read some events";
    private const int MaxReportedEvents = 1000;

    // A partition whose reply is later than usual by this time gives its reserved workers to the others.
    private static readonly TimeSpan s_maxLateness = TimeSpan.FromMilliseconds(500);

    // Only the loop changes the runs, so it needs their lock only for changes. The timers of deadlines read them.
    private readonly Dictionary<string, EventRun> _runs = [];
    private ITimer? _cutOffTimer;
    private Call? _call;
    private volatile bool _mayHaveWork;
    private bool _isStopping;

    // The number of calls that have failed since the last reply.
    private int _failures;

    // True if a request for more events went unanswered. The queue may have handed some out.
    private bool _mayHaveUnknownRuns;

    private TimeSpan _lastCallDuration;
    private TimeSpan _heartbeatAt;
    private TimeSpan _dueAt = TimeSpan.MaxValue;

    // Before this time, only a heartbeat calls the queue. It is null without a batch delay.
    private TimeSpan? _delayedUntil;

    public bool HasNoEvents => _runs.Count == 0 && !_mayHaveUnknownRuns;

    /// <summary>Gets a value indicating whether the last call found more work than it had workers for.</summary>
    public bool HasBacklog { get; private set; }

    // A finished event may let the next one of its lane or tenant start.
    public bool WantsWorkers => MayCall && !_isStopping && (_mayHaveWork || HasNews);

    public TimeSpan TimeUntilDue
    {
        get
        {
            var next = _call is null ? Earlier(_heartbeatAt, _delayedUntil ?? _dueAt) : Now + s_maxLateness;
            return next - Now;
        }
    }

    private static TimeSpan Now => Stopwatch.GetElapsedTime(0);

    // Messages announce new work, so these heartbeats only find the work whose message was lost. With more partitions,
    // each gets fewer of them.
    private TimeSpan IdleInterval
        => group.Options.IdleInterval ?? (group.Options.HeartbeatInterval * Math.Clamp(group.Stream.Parts.Count, 2, 30));

    private bool MayCall => _call is null && _failures == 0 && _delayedUntil is null;

    private bool HasNews => Now >= _dueAt || _runs.Values.Any(run => run.NeedsReport);

    /// <summary>Returns the number of workers that must stay free for this partition until its current call returns.</summary>
    /// <remarks>Without this reservation, faster partitions would take each worker that becomes free during a slow call.</remarks>
    public int ReservedWorkers(int share)
    {
        if (_call is null || Now >= _call.OverdueAt)
        {
            return 0;
        }

        return Math.Max(_call.Request.Workers, HasBacklog ? share : 0);
    }

    /// <summary>Records that the partition may have new work. Safe for concurrent use.</summary>
    public void Notify()
    {
        if (!_mayHaveWork)
        {
            _mayHaveWork = true;
            wake();
        }
    }

    public void Stop()
    {
        _isStopping = true;
        _heartbeatAt = Now;
    }

    /// <summary>Cancels all handlers. Safe for concurrent use.</summary>
    public void CancelForShutdown() => CopyRuns().ForEach(run => run.CancelForShutdown());

    public void ExchangeIfDue(int workers, int runLength, CancellationToken stopped)
    {
        var isHeartbeat = _call is null && Now >= _heartbeatAt;
        var isDue = isHeartbeat || workers > 0 || (MayCall && HasNews);
        if (!isDue)
        {
            return;
        }

        var reports = CreateReports();
        List<string>? held = null;
        if (isHeartbeat)
        {
            // The queue deletes a run with its last outcome, and would then report the run as lost.
            var ended = reports.Where(report => report.HasAllOutcomes).Select(report => report.Run.Id);
            held = [.. _runs.Keys.Except(ended)];
            _heartbeatAt = Now + group.Options.HeartbeatInterval;
        }

        _mayHaveWork = false;
        _mayHaveUnknownRuns |= workers > 0;
        _dueAt = TimeSpan.MaxValue;
        var request = new ExchangeRequest(part.Number ?? 0, reports, workers, runLength, held, _isStopping);
        var overdueAt = Now + _lastCallDuration + s_maxLateness;
        _call = new Call(request, queue.ExchangeAsync(request, stopped).Observed(), Now, overdueAt);
        _call.Reply.ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(wake);
    }

    /// <summary>Returns the reply to the last call, once. Returns null if there is none, or if the call has failed.</summary>
    /// <exception cref="PartitionException">The stream is partitioned differently in Redis.</exception>
    public ExchangeReply? TakeReply()
    {
        if (_isStopping || Now >= _delayedUntil)
        {
            _delayedUntil = null;
        }

        if (_call is not { Reply.IsCompleted: true } call)
        {
            return null;
        }

        _call = null;
        ExchangeReply reply;
        try
        {
            reply = call.Reply.GetAwaiter().GetResult();
        }
        catch (Exception e) when (e is not PartitionException)
        {
            // A single failure is usual in a planned switchover.
            group.Failures.Report(part, Reading, e, _failures > 0 ? LogLevel.Warning : null);
            HasBacklog = false;
            _failures = Math.Min(_failures + 1, 10);
            _heartbeatAt = Now + (group.Options.HeartbeatInterval * _failures / 10);
            return null;
        }

        // The queue has run the call at some time after its start. A cancelled handler gets one heartbeat interval to end.
        var cutOffAt = call.StartedAt + group.Options.MinIdle - group.Options.HeartbeatInterval;
        PlanCutOff(cutOffAt);
        _lastCallDuration = Now - call.StartedAt;
        if (call.Request.Held is not null && !_isStopping)
        {
            // Slow heartbeats must leave gaps, because the partition gets free workers only between its calls.
            _heartbeatAt += _lastCallDuration;
        }

        UpdateRuns(call.Request, reply);
        if (Now >= cutOffAt)
        {
            // The timer may have fired before the new runs were added, and their handlers must not start.
            CutOff();
        }

        UpdatePauses(call, reply);
        ReportUnreadable(reply.Unreadable);
        PlanNextCall(reply);
        PlanIdleHeartbeat(call.Request, reply);
        return reply;
    }

    private static TimeSpan Earlier(TimeSpan one, TimeSpan other) => one < other ? one : other;

    /// <summary>Schedules the cut-off for shortly before other instances may take the runs. Each reply postpones it.</summary>
    private void PlanCutOff(TimeSpan cutOffAt)
    {
        var never = Timeout.InfiniteTimeSpan;
        var clock = DeadlineClock.For(TimeProvider.System);
        _cutOffTimer ??= Background.Start(() => clock.CreateTimer(_ => CutOff(), state: null, never, never));

        var remaining = cutOffAt - Now;
        _cutOffTimer.Change(remaining > TimeSpan.Zero ? remaining : TimeSpan.Zero, never);
    }

    /// <summary>Cancels the handlers that must not run twice at once. Safe for concurrent use.</summary>
    private void CutOff()
    {
        var cancelled = 0;
        foreach (var run in CopyRuns())
        {
            if (run.IsExclusive && run.CutOff())
            {
                cancelled++;
            }
        }

        if (cancelled > 0)
        {
            DeadlineClock.RunElsewhere(() => ReportCutOff(cancelled));
        }
    }

    private List<EventRun> CopyRuns()
    {
        lock (_runs)
        {
            return [.. _runs.Values];
        }
    }

    private void ReportCutOff(int cancelled)
    {
        wake();
        group.Logger.LogWarning(
            "Group {Group} cancels {Count} handlers of {Stream}, because it has had no reply from Redis for almost MinIdle ({MinIdle}).",
            group.Name, cancelled, part.Key, group.Options.MinIdle);
    }

    private List<RunReport> CreateReports()
    {
        List<RunReport> reports = [];
        var events = 0;
        foreach (var run in _runs.Values)
        {
            if (run.NeedsReport && events < MaxReportedEvents)
            {
                reports.Add(run.CreateReport());
                events += run.Events.Count;
            }
        }

        return reports;
    }

    private void UpdateRuns(ExchangeRequest request, ExchangeReply reply)
    {
        foreach (var id in reply.Lost)
        {
            _runs.GetValueOrDefault(id)?.Lose();
        }

        foreach (var report in request.Reports)
        {
            var previous = report.Run.Confirm(report);
            if (report.IsFinal)
            {
                lock (_runs)
                {
                    _runs.Remove(report.Run.Id);
                }
            }

            // If a failed call has settled the run, the queue no longer knows it.
            if (_failures > 0 || !reply.Lost.Contains(report.Run.Id))
            {
                ReportSettled(report, previous, reply.Refused);
            }
        }

        lock (_runs)
        {
            foreach (var run in reply.Runs)
            {
                _runs.Add(run.Id, run);
            }
        }
    }

    private void UpdatePauses(Call call, ExchangeReply reply)
    {
        foreach (var id in reply.Paused)
        {
            _runs.GetValueOrDefault(id)?.IsPaused = true;
        }

        foreach (var id in call.Request.Held ?? [])
        {
            _runs.GetValueOrDefault(id)?.PauseCheckedAt = call.StartedAt;
        }
    }

    private void PlanNextCall(ExchangeReply reply)
    {
        group.Failures.Clear(part, Reading);
        _failures = 0;
        _mayHaveUnknownRuns = false;
        _dueAt = Now + reply.NextDue ?? TimeSpan.MaxValue;
        HasBacklog = reply.HasMore;
        if (reply.HasMore)
        {
            _mayHaveWork = true;
        }
        else if (reply is { HasCaughtUp: true, Runs.Count: > 0 } && group.Options.BatchDelay > TimeSpan.Zero)
        {
            _delayedUntil = Now + group.Options.BatchDelay;
        }
    }

    /// <summary>Sends heartbeats less often while no instance has an event that another might have to take over.</summary>
    private void PlanIdleHeartbeat(ExchangeRequest request, ExchangeReply reply)
    {
        if (_isStopping)
        {
            return;
        }

        var isIdle = reply.IsIdle && _runs.Count == 0;
        if (isIdle && request.IsIdle)
        {
            _heartbeatAt = Now + IdleInterval;
        }
        else if (!isIdle && _heartbeatAt > Now + group.Options.HeartbeatInterval)
        {
            _heartbeatAt = Now + group.Options.HeartbeatInterval;
        }
    }

    private void ReportSettled(RunReport report, RunReport? previous, IReadOnlyList<string> refused)
    {
        for (var i = 0; i < report.Decisions.Length; i++)
        {
            var decision = report.Decisions[i];
            var id = report.Run.Events[i].Id;
            if (decision.Outcome == previous?.Decisions[i].Outcome || refused.Contains(id))
            {
                continue;
            }

            if (decision.Outcome == EntryOutcome.DeadLettered)
            {
                StreamMetrics.DeadLettered.AddSafely(1, StreamTelemetry.Tags(part, group.Name));
                group.DeadLetterLogger.LogError(
                    "Entry {EntryId} of {Stream} was moved to {DeadLetters}: {Reason}",
                    id, part.Key, StreamKeys.DeadLettersOf(part.Key), decision.Attempts!.GivenUp!.Text);
            }

            group.OnSettled?.Invoke(decision.Outcome);
        }
    }

    private void ReportUnreadable(IReadOnlyList<UnreadableEvents> unreadable)
    {
        var waiting = unreadable.FirstOrDefault(events => events.Count > 0 && !group.Routes.Knows(events.Format));
        if (waiting is null)
        {
            group.Failures.Clear(part, Decoding);
            return;
        }

        var reason = new StreamDecodeException(
            $"{waiting.Count} events {waiting.Format} wait for up to {group.Options.UnreadableTimeout}. "
            + "Deploy an instance that can read them, or call Skip<TEvent>() in the options of the group. "
            + "If this service has no class for them, pass their name to Skip.");
        group.Failures.Report(part, Decoding, reason, LogLevel.Warning);
    }

    private sealed record Call(ExchangeRequest Request, Task<ExchangeReply> Reply, TimeSpan StartedAt, TimeSpan OverdueAt);
}
