using System.Diagnostics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Queue;

/// <summary>
/// Delivers the events of a run: decodes each one, calls its handler, and applies the <see cref="RetryPolicy"/>. Safe
/// for concurrent use.
/// </summary>
/// <param name="group">The handlers and options.</param>
/// <param name="wake">Makes the consumer look for runs to report.</param>
internal sealed class Worker(GroupContext group, Action wake)
{
    private const string Work = "finish events";

    // A run should take much longer than a call to the queue, but not hold events back noticeably.
    private static readonly TimeSpan s_runTime = EventRun.MaxAge / 5;

    // A backlog has enough events for all workers, so longer runs leave none of them idle.
    private static readonly TimeSpan s_backlogRunTime = EventRun.MaxAge / 2;

    private readonly HandlerTelemetry _telemetry = new(group);
    private readonly string _timeoutMessage = $"The handler has exceeded the HandlerTimeout of {group.Options.HandlerTimeout}.";
    private volatile int _measuredLength = 1;
    private volatile int _backlogLength = 1;
    private EventRun? _lastTry;

    /// <summary>Returns the number of events that the next run should have.</summary>
    public int RunLength(bool hasBacklog)
    {
        if (group.Routes.HasBatches)
        {
            return group.Options.BatchSize;
        }

        // One tenant's backlog must not delay the turns of the others.
        return hasBacklog && !group.Routes.HasFairnessKey ? _backlogLength : _measuredLength;
    }

    public void ExpectSlowHandlers()
    {
        _measuredLength = 1;
        _backlogLength = 1;
    }

    public async Task RunAsync(EventRun run, IReadOnlyList<UnreadableEvents> unreadable)
    {
        using var scope = run.OnStart?.Invoke();
        var started = Stopwatch.GetTimestamp();
        var calls = 0;
        while (run.TakeNext() is { Count: > 0 } events)
        {
            calls++;
            run.Limit.StartTimer(group.Options.HandlerTimeout, _timeoutMessage);
            if (events.Count > 1)
            {
                await DeliverBatchAsync(run, events).ConfigureAwait(false);
            }
            else
            {
                await DeliverAsync(run, events.Offset, unreadable).ConfigureAwait(false);
            }
        }

        if (calls > 0 && !group.Options.HasRateLimit)
        {
            var elapsed = Stopwatch.GetElapsedTime(started);
            _measuredLength = NextLength(_measuredLength, calls * (s_runTime / elapsed));
            _backlogLength = NextLength(_backlogLength, calls * (s_backlogRunTime / elapsed));
        }
    }

    private int NextLength(int length, double fitting) => (int)Math.Clamp(fitting, 1, Math.Min(2 * length, group.Options.BatchSize));

    private async ValueTask DeliverAsync(EventRun run, int index, IReadOnlyList<UnreadableEvents> unreadable)
    {
        var queued = run.Events[index];
        var started = group.Clock.GetTimestamp();
        var activity = _telemetry.Start(run.Part, queued);
        using var spanEnd = activity.StopAtExit();
        DeliveryDecision decision;
        try
        {
            decision = await DecideAsync(run, index, unreadable).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            decision = run.Decide(queued.Attempts, e);
        }

        Report(run, queued, decision, activity);
        _telemetry.Record(run.Part, decision, count: 1, started, activity);
        run.Finish(index, decision);
    }

    private async ValueTask<DeliveryDecision> DecideAsync(EventRun run, int index, IReadOnlyList<UnreadableEvents> unreadable)
    {
        var queued = run.Events[index];
        if (queued.IsDeleted)
        {
            group.Logger.LogError(
                "Entry {EntryId} of {Stream} was deleted before group {Group} had handled it.",
                queued.Id, run.Part.Key, group.Name);
            return new DeliveryDecision(EntryOutcome.Skipped);
        }

        var route = group.Routes.Of(queued.Fields);
        if (route is null && group.Routes.Skips(group.Stream.EventNameOf(queued.Fields)!))
        {
            return new DeliveryDecision(EntryOutcome.Skipped);
        }

        Delivery delivery;
        try
        {
            delivery = Delivery.Decode(group, run, queued, route);
        }
        catch (StreamDecodeException e) when (e.UnknownFormat is { } format && !IsExpired(format, unreadable))
        {
            return new DeliveryDecision(EntryOutcome.Unreadable, Cause: e) { UnknownFormat = format };
        }
        catch (StreamDecodeException e)
        {
            var undecoded = new Delivery(group, run, queued, StreamFields.NoHeaders);
            var hasCommitted = await undecoded.TryResumeAsync().ConfigureAwait(false);
            if (hasCommitted)
            {
                return undecoded.Handled();
            }

            // If an instance that could read the event has given it up, its give-up handler may have run.
            return undecoded.DeadLettered(undecoded.IsGivingUp ? queued.Attempts : queued.Attempts.GiveUp(e.Message, e));
        }

        var attempts = queued.Attempts;
        if (attempts.IsAfterLastTry)
        {
            var reason = $"not handled in {attempts.Counted} deliveries, because its instance kept crashing";
            return new DeliveryDecision(EntryOutcome.GivenUp, attempts.GiveUp(reason, cause: null));
        }

        if (!delivery.IsGivingUp && delivery.KeepsCrashing && !await TryBeginLastTryAsync(run, index).ConfigureAwait(false))
        {
            return new DeliveryDecision(EntryOutcome.Deferred, attempts, group.Options.RetryDelay);
        }

        // A batch handler never gets a duplicate.
        var mayBeHandled = queued.IsRepeated || delivery.IsGivingUp || route!.IsBatched;
        if (mayBeHandled && await delivery.TryResumeAsync().ConfigureAwait(false))
        {
            return await route!.OnAlreadyCommittedAsync(delivery).ConfigureAwait(false);
        }

        if (delivery.IsGivingUp)
        {
            return await route!.GiveUpAsync(delivery).ConfigureAwait(false);
        }

        _telemetry.RecordDelay(delivery, group.Clock.GetUtcNow());
        return await route!.HandleAsync(delivery).ConfigureAwait(false);
    }

    private static bool IsExpired(EventFormat format, IReadOnlyList<UnreadableEvents> unreadable)
        => unreadable.Any(events => events.IsExpired && events.Format == format);

    /// <summary>Records that an event gets its last try after many crashes. Returns false while another event has one.</summary>
    /// <remarks>Another event may have caused the crashes, so only one at a time can be blamed for the next.</remarks>
    private async Task<bool> TryBeginLastTryAsync(EventRun run, int index)
    {
        var other = Volatile.Read(ref _lastTry);
        if (other is { IsSettled: false } || Interlocked.CompareExchange(ref _lastTry, run, other) != other)
        {
            return false;
        }

        var saving = run.SaveAsync(index, run.Events[index].Attempts with { IsAfterLastTry = true });
        wake();
        await saving.ConfigureAwait(false);
        return true;
    }

    /// <summary>Calls a batch handler. If it fails, each event is delivered again by itself, and no failure is counted.</summary>
    private async Task DeliverBatchAsync(EventRun run, ArraySegment<QueuedEvent> events)
    {
        var started = group.Clock.GetTimestamp();
        var startedAt = group.Clock.GetUtcNow();
        var activity = _telemetry.Start(run.Part, events);
        using var spanEnd = activity.StopAtExit();
        try
        {
            var route = group.Routes.Of(events[0].Fields)!;
            var deliveries = events.Select(queued => Delivery.Decode(group, run, queued, route)).ToList();
            if (await BatchDelivery.RunAsync(deliveries, (IBatchRoute)route).ConfigureAwait(false))
            {
                group.Failures.Clear(run.Part, Work);
                _telemetry.Record(run.Part, new(EntryOutcome.Handled), events.Count, started, activity);
                foreach (var (number, delivery) in deliveries.Index())
                {
                    _telemetry.RecordDelay(delivery, startedAt);
                    run.Finish(events.Offset + number, delivery.Handled());
                }

                return;
            }
        }
        catch (Exception e)
        {
            activity.Fail(e);

            // The deliveries that follow count the events.
            _telemetry.Record(run.Part, new(EntryOutcome.Failed, Cause: e), count: 0, started, activity);
            var isBlameless = e is OperationCanceledException or StreamDecodeException || group.Store.Storage.IsOwnOutage(e);
            var logger = isBlameless ? group.Logger : group.FailureLogger;
            logger.Log(
                isBlameless ? LogLevel.Debug : LogLevel.Warning,
                e,
                "Group {Group} failed to handle a batch of {Count} entries of {Stream}, and retries them one at a time.",
                group.Name, events.Count, run.Part.Key);
        }

        run.DeferRunning();
    }

    private void Report(EventRun run, QueuedEvent queued, DeliveryDecision decision, Activity? activity)
    {
        if (decision.Cause is not { } failure)
        {
            group.Failures.Clear(run.Part, Work);
            return;
        }

        if (decision.Outcome == EntryOutcome.Interrupted)
        {
            // Report a changed commit partition separately, so that the success of another event does not clear this failure.
            var work = failure is CommitPartitionChangedException ? "commit" : Work;
            group.Failures.Report(run.Part, work, failure, LogLevel.Warning);
        }

        if (!decision.BlamesEvent)
        {
            return;
        }

        activity.Fail(failure);
        if (queued.Attempts.GivenUp is not null)
        {
            group.FailureLogger.LogWarning(
                failure, "The give-up handler of group {Group} failed for entry {EntryId} of {Stream}.",
                group.Name, queued.Id, run.Part.Key);
        }
        else if (failure is not PermanentFailureException)
        {
            group.FailureLogger.LogWarning(
                failure, "Group {Group} failed to handle entry {EntryId} of {Stream}, delivery {Delivery}.",
                group.Name, queued.Id, run.Part.Key, queued.Attempts.Counted);
        }
    }
}
