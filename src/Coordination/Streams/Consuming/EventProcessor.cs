using System.Diagnostics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Runs one delivery: decodes the entry, calls the handler, applies the <see cref="DeliveryRules"/>, and stores the
/// result.
/// </summary>
/// <param name="group">The consumer.</param>
/// <param name="routes">The handlers, one for each event type.</param>
/// <param name="handledTypes">The event types of the whole group; null if the stream has only one type.</param>
/// <param name="confirmer">The object that waits until an event is durable.</param>
internal sealed class EventProcessor(
    GroupContext group,
    EventRoute[] routes,
    HandledTypes? handledTypes,
    EventConfirmer confirmer)
{
    private const string Work = "finish events";

    private readonly AttemptStore _store = new(group);
    private readonly HandlerTelemetry _telemetry = new(group);
    private readonly NewerVersions _newerVersions = new(group);
    private readonly Action<TimeoutException> _reportOverdue = overdue => group.Report(Work, overdue, LogLevel.Warning);

    public EventRoutes Routes { get; } = new(routes);

    /// <summary>Handles one delivery of an entry.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="stopping">A token that ends the wait before a handler.</param>
    /// <param name="drained">A token that cancels the handler.</param>
    public async ValueTask<DeliveryDecision> ProcessAsync(
        InFlightEntry entry,
        CancellationToken stopping,
        CancellationToken drained)
    {
        var started = group.Clock.GetTimestamp();
        using var activity = _telemetry.Start(entry);

        var decision = await DeliverAsync(entry, activity, stopping, drained).ConfigureAwait(false);
        if (decision.Outcome == EntryOutcome.GivenUp)
        {
            decision = await GiveUpAsync(entry, decision.Attempts, drained).ConfigureAwait(false);
        }

        if (decision.Outcome == EntryOutcome.DeadLettered)
        {
            decision = await DeadLetterAsync(entry, decision).ConfigureAwait(false);
        }

        if (decision.Scope == RetryScope.Group)
        {
            await group.Hold.BeginAsync(group, decision.Delay).ConfigureAwait(false);
        }

        if (decision.IsRetry)
        {
            entry.Attempts = decision.Attempts;
            await _store.TrySaveAsync(entry, decision.Attempts, decision.Failure, decision.Delay).ConfigureAwait(false);
        }
        else if (decision.Outcome != EntryOutcome.Skipped)
        {
            group.Clear(Work);
        }

        _telemetry.Record(decision.Outcome, count: 1, started, activity);
        return decision;
    }

    /// <summary>
    /// Handles entries with one call of their batch handler. A failure does not count towards MaxDeliveries.
    /// </summary>
    /// <returns>true if all entries can be acknowledged; false if each must be processed by itself.</returns>
    public async Task<bool> TryProcessBatchAsync(
        List<InFlightEntry> entries,
        CancellationToken stopping,
        CancellationToken drained)
    {
        var started = group.Clock.GetTimestamp();
        using var activity = _telemetry.Start(entries);
        try
        {
            if (await TryDeliverBatchAsync(entries, stopping, drained).ConfigureAwait(false))
            {
                group.Clear(Work);
                _telemetry.Record(EntryOutcome.Handled, entries.Count, started, activity);
                return true;
            }
        }
        catch (Exception e)
        {
            activity.Fail(e);
            BatchDelivery.LogFailure(group.Logger, e, group.Options.Group, group.Stream, entries.Count);
        }

        return false;
    }

    private static DeliveryDecision End(InFlightEntry entry, EntryOutcome outcome) => new(outcome, entry.Attempts);

    private static DeliveryDecision Handled(InFlightEntry entry, Delivery delivery)
    {
        entry.Marks = delivery.MayHaveMarks ? delivery.Marks.Keys : null;
        return End(entry, EntryOutcome.Handled);
    }

    private async ValueTask<DeliveryDecision> DeliverAsync(
        InFlightEntry entry,
        Activity? activity,
        CancellationToken stopping,
        CancellationToken drained)
    {
        if (!entry.IsLoaded)
        {
            return Interrupt(entry, failure: null);
        }

        try
        {
            var route = await FindRouteAsync(entry, drained).ConfigureAwait(false);
            if (route is null)
            {
                return End(entry, EntryOutcome.Skipped);
            }

            var attempts = entry.Attempts;
            if (attempts.GivenUp is not null)
            {
                return End(entry, EntryOutcome.GivenUp);
            }

            if (attempts.IsAfterLastTry)
            {
                var reason = $"not handled in {attempts.Counted} deliveries";
                return new DeliveryDecision(EntryOutcome.GivenUp, attempts.GiveUp(reason, cause: null));
            }

            return await CallHandlerAsync(entry, route, stopping, drained).ConfigureAwait(false);
        }
        catch (StreamDecodeException e) when (e.IsNewerVersion && _newerVersions.MayBeKnownSoon(entry, e))
        {
            return await PostponeAsync(entry).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            var decision = Decide(entry, e, drained);
            if (decision.BlamesEvent)
            {
                ReportFailure(entry, e, activity);
            }

            return decision;
        }
    }

    private void ReportFailure(InFlightEntry entry, Exception failure, Activity? activity)
    {
        activity.Fail(failure);
        if (failure is PermanentFailureException)
        {
            // The dead letter is logged with the reason.
            return;
        }

        group.Logger.LogWarning(
            failure, "Group {Group} failed to handle entry {EntryId} of {Stream}, delivery {Delivery}.",
            group.Options.Group, entry.Id, group.Stream, entry.Attempts.Counted);
    }

    /// <summary>Returns the route of an entry; null if the entry is not meant for this group.</summary>
    /// <exception cref="StreamDecodeException">The group should handle the entry, but this instance cannot.</exception>
    private async ValueTask<EventRoute?> FindRouteAsync(InFlightEntry entry, CancellationToken drained)
    {
        var onlyFor = entry.Field(StreamFields.RawOnlyFor);
        if (!onlyFor.IsNull && onlyFor != group.Options.Group)
        {
            return null;
        }

        if (Routes.Of(entry) is { } route)
        {
            return route;
        }

        var name = entry.EventName!;
        if (handledTypes is null)
        {
            throw new StreamDecodeException($"unknown event type '{name}'");
        }

        if (await handledTypes.ContainsAsync(name, drained).ConfigureAwait(false))
        {
            throw new StreamDecodeException($"unknown event type '{name}'") { IsNewerVersion = true };
        }

        return null;
    }

    /// <summary>Waits until the handler may start, and calls it. Only the event's own failures are thrown.</summary>
    private async ValueTask<DeliveryDecision> CallHandlerAsync(
        InFlightEntry entry,
        EventRoute route,
        CancellationToken stopping,
        CancellationToken drained)
    {
        var delivery = DeliveryOf(entry, route);
        if (entry.KeyFailure is { } failure)
        {
            throw new InvalidOperationException(
                $"The ordering key could not be determined: {failure.Message}", failure);
        }

        var hasStarted = false;
        try
        {
            using var permit = await group.WaitForPermitAsync(stopping).ConfigureAwait(false);
            entry.EndWaitForPermit();
            if (!await confirmer.ConfirmAsync(entry, drained).ConfigureAwait(false))
            {
                // This makes the acknowledger check the entry again and report the loss.
                entry.VerifiedBy = null;
                entry.State = EntryState.Lost;
                return End(entry, EntryOutcome.Skipped);
            }

            if (entry.Attempts.Counted == 1)
            {
                _telemetry.RecordDelay(delivery, group.Clock.GetUtcNow());
            }

            if (group.Options.SuspectsCrashes(entry.Attempts))
            {
                await group.LastTry.WaitAsync(stopping).ConfigureAwait(false);
                hasStarted = true;
                return await RunLastTryAsync(entry, route, delivery, drained).ConfigureAwait(false);
            }

            hasStarted = true;
            await CallAsync(route.HandleAsync, delivery, drained).ConfigureAwait(false);
            return Handled(entry, delivery);
        }
        catch (Exception e) when (!hasStarted)
        {
            if (stopping.IsCancellationRequested || e is LeaseLostException)
            {
                return End(entry, EntryOutcome.Cancelled);
            }

            return Interrupt(entry, e);
        }
    }

    /// <summary>Gives an entry its last try after many crashes, and then releases <see cref="GroupContext.LastTry"/>.</summary>
    /// <remarks>Another entry may have caused the crashes. Only one entry at a time is therefore blamed for a crash.</remarks>
    private async Task<DeliveryDecision> RunLastTryAsync(
        InFlightEntry entry,
        EventRoute route,
        Delivery delivery,
        CancellationToken drained)
    {
        try
        {
            var afterLastTry = entry.Attempts with { IsAfterLastTry = true };
            if (!await _store.TrySaveAsync(entry, afterLastTry).ConfigureAwait(false))
            {
                return Interrupt(entry, failure: null);
            }

            await CallAsync(route.HandleAsync, delivery, drained).ConfigureAwait(false);
            return Handled(entry, delivery);
        }
        finally
        {
            // The next entry may crash the process before this one is acknowledged.
            await _store.TrySaveAsync(entry, entry.Attempts).ConfigureAwait(false);
            group.LastTry.Release();
        }
    }

    private async Task<bool> TryDeliverBatchAsync(
        List<InFlightEntry> entries,
        CancellationToken stopping,
        CancellationToken drained)
    {
        var route = Routes.Of(entries[0])!;
        var deliveries = entries.ConvertAll(entry => DeliveryOf(entry, route, isInBatch: true));
        using var permit = await group.WaitForPermitAsync(stopping).ConfigureAwait(false);

        var confirming = entries.Select(entry => confirmer.ConfirmAsync(entry, drained).AsTask());
        var exists = await Task.WhenAll(confirming).ConfigureAwait(false);
        if (exists.Contains(false))
        {
            return false;
        }

        var startedAt = group.Clock.GetUtcNow();
        var running = BatchDelivery.RunAsync(
            deliveries, route, (handler, first) => CallAsync(handler, first, drained), drained);
        if (!await running.ConfigureAwait(false))
        {
            return false;
        }

        foreach (var (entry, delivery) in entries.Zip(deliveries))
        {
            _telemetry.RecordDelay(delivery, startedAt);
            Handled(entry, delivery);
        }

        return true;
    }

    /// <summary>
    /// Calls the <see cref="IGiveUpHandler{T}"/> if there is one, unless the event's final commit has already
    /// succeeded.
    /// </summary>
    private async ValueTask<DeliveryDecision> GiveUpAsync(
        InFlightEntry entry,
        EntryAttempts givenUp,
        CancellationToken drained)
    {
        try
        {
            using var last = new Delivery(
                group.Marks, group.Part.Stream, entry.EventName, ContextOf(entry), group.Options, group.Logger);
            if (await last.TryResumeAsync(drained).ConfigureAwait(false))
            {
                return Handled(entry, last);
            }
        }
        catch (Exception) when (drained.IsCancellationRequested)
        {
            return End(entry, EntryOutcome.Cancelled);
        }
        catch (Exception e)
        {
            return Interrupt(entry, e);
        }

        // Without the limit on crashes, a give-up handler that crashes its process would run for ever.
        var route = Routes.Of(entry);
        if (route?.GiveUpAsync is null || group.Options.SuspectsCrashes(givenUp))
        {
            return new DeliveryDecision(EntryOutcome.DeadLettered, givenUp);
        }

        // Record this first. Otherwise, a later delivery could succeed after the event has been compensated for.
        if (entry.Attempts.GivenUp is null && !await _store.TrySaveAsync(entry, givenUp).ConfigureAwait(false))
        {
            return Interrupt(entry, failure: null);
        }

        entry.Attempts = givenUp;
        return await CallGiveUpHandlerAsync(entry, route, drained).ConfigureAwait(false);
    }

    private async Task<DeliveryDecision> CallGiveUpHandlerAsync(
        InFlightEntry entry,
        EventRoute route,
        CancellationToken drained)
    {
        var reason = entry.Attempts.GivenUp!.Text;
        try
        {
            var delivery = DeliveryOf(entry, route);
            await CallAsync((_, token) => route.GiveUpAsync!(delivery, reason, token), delivery, drained)
                .ConfigureAwait(false);
        }
        catch (StreamDecodeException)
        {
            // There is no event to pass to the handler.
        }
        catch (Exception e)
        {
            var decision = Decide(entry, e, drained);
            if (decision.BlamesEvent)
            {
                group.Logger.LogWarning(
                    e, "The give-up handler of group {Group} failed for entry {EntryId} of {Stream}.",
                    group.Options.Group, entry.Id, group.Stream);
            }

            return decision;
        }

        return End(entry, EntryOutcome.DeadLettered);
    }

    private async ValueTask<DeliveryDecision> DeadLetterAsync(InFlightEntry entry, DeliveryDecision decision)
    {
        try
        {
            await _store.DeadLetterAsync(entry, decision.Attempts.GivenUp!).ConfigureAwait(false);
            return decision;
        }
        catch (Exception e)
        {
            return Interrupt(entry, e);
        }
    }

    private async ValueTask<DeliveryDecision> PostponeAsync(InFlightEntry entry)
    {
        if (group.IsFair)
        {
            // The entry returns to the queue of its key, from which any instance can take it.
            return new DeliveryDecision(EntryOutcome.Deferred, entry.Attempts.End(), group.Options.MinIdle);
        }

        try
        {
            await _store.ReleaseAsync([entry.Id], idle: TimeSpan.Zero, CancellationToken.None).ConfigureAwait(false);
            return End(entry, EntryOutcome.Postponed);
        }
        catch (Exception e)
        {
            return Interrupt(entry, e);
        }
    }

    private Task CallAsync(
        Func<Delivery, CancellationToken, Task> handlerAsync,
        Delivery delivery,
        CancellationToken drained)
    {
        return delivery.CallAsync(handlerAsync, group.Clock, _reportOverdue, drained);
    }

    /// <summary>Applies the rules for retries to an exception, and reports an outage.</summary>
    private DeliveryDecision Decide(InFlightEntry entry, Exception failure, CancellationToken drained)
    {
        var isCancelled = group.Fence is { IsLost: true } || drained.IsCancellationRequested;
        var decision = group.Options.Decide(entry.Attempts, failure, isCancelled);
        if (decision.Outcome == EntryOutcome.Interrupted)
        {
            group.Report(Work, failure, LogLevel.Warning);
        }

        return decision;
    }

    private DeliveryDecision Interrupt(InFlightEntry entry, Exception? failure)
    {
        if (failure is not null)
        {
            group.Report(Work, failure, LogLevel.Warning);
        }

        return group.Options.AfterOutage(entry.Attempts, failure);
    }

    private EventContext ContextOf(InFlightEntry entry)
    {
        return new(entry.EventIdIn(group.Stream)!)
        {
            DeliveryCount = entry.Attempts.Counted,
            FairnessKey = entry.FairnessKey,
            Group = group.Options.Group,
            Epoch = group.Epoch,
            Stream = group.Stream,
            EntryId = entry.Id,
        };
    }

    /// <exception cref="StreamDecodeException">The entry does not contain a valid event.</exception>
    private Delivery DeliveryOf(InFlightEntry entry, EventRoute route, bool isInBatch = false)
    {
        var context = ContextOf(entry) with
        {
            OccurredAt = StreamFields.OccurredAtOf(entry.Id, entry.Fields),
            Headers = StreamFields.HeadersOf(entry.Fields),
        };
        entry.Value ??= route.Decode(entry.Fields);
        return new Delivery(group.Marks, group.Part.Stream, entry.EventName, context, group.Options, group.Logger)
        {
            Event = entry.Value,
            Fence = group.Fence?.Lease,
            IsGivingUp = entry.Attempts.GivenUp is not null,
            // A batch handler never gets a handled event. A larger batch checks all its events for earlier commits at
            // once.
            IsRepeated = route.IsBatched ? !isInBatch : entry.IsRepeated,
        };
    }
}
