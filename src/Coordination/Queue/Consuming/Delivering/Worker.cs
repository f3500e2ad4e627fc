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

    private readonly HandlerTelemetry _telemetry = new(group);
    private volatile int _measuredLength = 1;
    private EventRun? _lastTry;

    /// <summary>Gets the number of events that the next run should have.</summary>
    public int RunLength => group.Routes.HasBatches ? group.Options.BatchSize : _measuredLength;

    public void ExpectSlowHandlers() => _measuredLength = 1;

    public async Task RunAsync(EventRun run, IReadOnlyList<UnreadableEvents> unreadable)
    {
        run.OnStart?.Invoke();
        var started = Stopwatch.GetTimestamp();
        var calls = 0;
        while (run.TakeNext() is { Count: > 0 } events)
        {
            calls++;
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
            var fitting = calls * (s_runTime / Stopwatch.GetElapsedTime(started));
            _measuredLength = (int)Math.Clamp(fitting, 1, Math.Min(2 * _measuredLength, group.Options.BatchSize));
        }
    }

    private static DeliveryDecision Handled(Delivery delivery)
        => new(EntryOutcome.Handled) { Mark = delivery.MayHaveMark ? delivery.Mark : null };

    private async ValueTask DeliverAsync(EventRun run, int index, IReadOnlyList<UnreadableEvents> unreadable)
    {
        var queued = run.Events[index];
        var started = group.Clock.GetTimestamp();
        using var activity = _telemetry.Start(run.Part, queued);
        DeliveryDecision decision;
        try
        {
            decision = await DecideAsync(run, index, unreadable).ConfigureAwait(false);
            group.Failures.Clear(run.Part, Work);
        }
        catch (StreamDecodeException e)
            when (e.UnknownFormat is { Version: EventFormat.MissingCode } format && !IsExpired(format, unreadable))
        {
            decision = new DeliveryDecision(EntryOutcome.Unreadable, Failure: e);
        }
        catch (Exception e)
        {
            var isTimeout = e is OperationCanceledException && run.Token.IsCancellationRequested;
            var failure = isTimeout ? group.Options.TimeoutOf(e) : e;
            decision = group.Options.Retries.Decide(queued.Attempts, failure, run.IsCancelled);
            ReportFailure(run, queued, decision, failure, activity);
        }

        _telemetry.Record(run.Part, decision.Outcome, count: 1, started, activity);
        run.Finish(index, decision);
    }

    private async ValueTask<DeliveryDecision> DecideAsync(EventRun run, int index, IReadOnlyList<UnreadableEvents> unreadable)
    {
        var queued = run.Events[index];
        if (queued.IsDeleted)
        {
            StreamMetrics.Vanished.Add(1, StreamTelemetry.Tags(run.Part, group.Name));
            group.Logger.LogError(
                "Entry {EntryId} of {Stream} was deleted before group {Group} had handled it.",
                queued.Id, run.Part.Key, group.Name);
            return new DeliveryDecision(EntryOutcome.Skipped);
        }

        var route = group.Routes.Of(queued.Fields);
        if (route is null && group.Routes.Skips(queued.EventName!))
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
            return new DeliveryDecision(EntryOutcome.Unreadable, Failure: e);
        }
        catch (StreamDecodeException e)
        {
            var undecoded = Delivery.WithoutEvent(group, run, queued);
            return await GiveUpAsync(run, queued, undecoded, queued.Attempts.GiveUp(e.Message, e)).ConfigureAwait(false);
        }

        var attempts = queued.Attempts;
        if (attempts.GivenUp is not null)
        {
            return await GiveUpAsync(run, queued, delivery, attempts, route).ConfigureAwait(false);
        }

        if (attempts.IsAfterLastTry)
        {
            var reason = $"not handled in {attempts.Counted} deliveries";
            return new DeliveryDecision(EntryOutcome.GivenUp, attempts.GiveUp(reason, cause: null));
        }

        if (group.Options.SuspectsCrashes(attempts) && !await TryBeginLastTryAsync(run, index).ConfigureAwait(false))
        {
            return new DeliveryDecision(EntryOutcome.Deferred, attempts, group.Options.RetryDelay);
        }

        // A batch handler never gets a duplicate.
        var mayBeHandled = queued.IsRepeated || route!.IsBatched;
        if (mayBeHandled && await TryResumeAsync(delivery, route).ConfigureAwait(false))
        {
            return Handled(delivery);
        }

        _telemetry.RecordDelay(run.Part, delivery, group.Clock.GetUtcNow());
        await route!.HandleAsync(delivery, run.Token).ConfigureAwait(false);
        return Handled(delivery);
    }

    /// <inheritdoc cref="Delivery.TryResumeAsync"/>
    private static async Task<bool> TryResumeAsync(Delivery delivery, EventRoute? route)
    {
        var hasCommitted = await delivery.TryResumeAsync(delivery.Run.Token).ConfigureAwait(false);
        if (hasCommitted && route is not null)
        {
            await route.OnAlreadyCommittedAsync(delivery, delivery.Run.Token).ConfigureAwait(false);
        }

        return hasCommitted;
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

    /// <summary>Calls the route's <see cref="IGiveUpHandler{T}"/>, unless an earlier delivery has committed after all.</summary>
    private static async Task<DeliveryDecision> GiveUpAsync(
        EventRun run,
        QueuedEvent queued,
        Delivery delivery,
        EntryAttempts attempts,
        EventRoute? route = null)
    {
        if (await TryResumeAsync(delivery, route).ConfigureAwait(false))
        {
            return Handled(delivery);
        }

        if (route is not null && await route.GiveUpAsync(delivery, run.Token).ConfigureAwait(false) == EntryOutcome.Skipped)
        {
            return new DeliveryDecision(EntryOutcome.Skipped);
        }

        var reason = attempts.GivenUp!;
        var producer = HandlerTelemetry.ProducerOf(queued);
        if (producer != default)
        {
            reason = reason with { TraceId = producer.TraceId.ToString() };
        }

        return new DeliveryDecision(EntryOutcome.DeadLettered, attempts with { GivenUp = reason });
    }

    /// <summary>Calls a batch handler. If it fails, each event is delivered again by itself, and no failure is counted.</summary>
    private async Task DeliverBatchAsync(EventRun run, ArraySegment<QueuedEvent> events)
    {
        var started = group.Clock.GetTimestamp();
        var startedAt = group.Clock.GetUtcNow();
        using var activity = _telemetry.Start(run.Part, events);
        try
        {
            var route = group.Routes.Of(events[0].Fields)!;
            var deliveries = events.Select(queued => Delivery.Decode(group, run, queued, route)).ToList();
            if (await BatchDelivery.RunAsync(deliveries, (IBatchRoute)route, run.Token).ConfigureAwait(false))
            {
                group.Failures.Clear(run.Part, Work);
                _telemetry.Record(run.Part, EntryOutcome.Handled, events.Count, started, activity);
                foreach (var (number, delivery) in deliveries.Index())
                {
                    _telemetry.RecordDelay(run.Part, delivery, startedAt);
                    run.Finish(events.Offset + number, Handled(delivery));
                }

                return;
            }
        }
        catch (Exception e)
        {
            activity.Fail(e);
            var isBlameless = e is OperationCanceledException or StreamDecodeException || RedisFailure.IsOutage(e);
            group.Logger.Log(
                isBlameless ? LogLevel.Debug : LogLevel.Warning,
                e,
                "Group {Group} failed to handle a batch of {Count} entries of {Stream}, and retries them one at a time.",
                group.Name, events.Count, run.Part.Key);
        }

        run.DeferRunning();
    }

    private void ReportFailure(EventRun run, QueuedEvent queued, DeliveryDecision decision, Exception failure, Activity? activity)
    {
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
            group.Logger.LogWarning(
                failure, "The give-up handler of group {Group} failed for entry {EntryId} of {Stream}.",
                group.Name, queued.Id, run.Part.Key);
        }
        else if (failure is not PermanentFailureException)
        {
            group.Logger.LogWarning(
                failure, "Group {Group} failed to handle entry {EntryId} of {Stream}, delivery {Delivery}.",
                group.Name, queued.Id, run.Part.Key, queued.Attempts.Counted);
        }
    }
}
