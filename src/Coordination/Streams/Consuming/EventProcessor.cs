using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Decodes entries, calls their handlers, and moves entries that cannot be handled to the dead letters.</summary>
/// <param name="group">The consumer.</param>
/// <param name="routes">The handlers, one for each event type.</param>
/// <param name="handledTypes">The event types of the whole group; null if the stream has only one type.</param>
/// <param name="confirmer">The object that waits until an event is durable.</param>
internal sealed class EventProcessor(GroupContext group, EventRoute[] routes, HandledTypes? handledTypes, EventConfirmer confirmer)
{
    private const string Work = "finish events";
    private const int MaxStackTrace = 16_000;

    // Less than for a dead letter, because an outage of another system makes many events fail at once.
    private const int MaxRetryStackTrace = 2_000;

    // The time for which a stored exception outlives the latest retry, which can be late or slow.
    private static readonly TimeSpan s_failureGrace = TimeSpan.FromMinutes(10);

    private static readonly RedisScript s_deadLetter = RedisScript.Load<EventProcessor>("dead-letter", repeatable: true);
    private static readonly RedisScript s_release = RedisScript.Load<EventProcessor>("release-unstarted");
    private static readonly RedisScript s_setCount = RedisScript.Load<EventProcessor>("set-delivery-count", repeatable: true);

    // Metrics of handlers. To add one, create its instrument here and use it in Record.
    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "messaging.process.duration", "Duration of processing operation.");

    private static readonly Counter<long> s_handled = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.handled", "{message}", "Deliveries, by outcome.");

    private readonly RedisValue[] _eventNames = Array.ConvertAll(routes, route => StreamFields.Raw(route.EventName));
    private readonly Action<TimeoutException> _reportOverdue = overdue => group.Report(Work, overdue, LogLevel.Warning);
    private readonly Lock _lock = new();

    // After this many deliveries without a result, an entry is suspected of crashing the process.
    private readonly int _maxOpen = Math.Min(group.Options.MaxDeliveries, 10);

    // The times when this instance first and last received an entry with a newer schema version. First is reset after a long
    // gap between two such entries. The gap must be longer than MinIdle, because postponed entries are redelivered at that interval.
    private (DateTimeOffset First, DateTimeOffset Last) _newerVersions;

    /// <summary>Gets the names of the event types that have a batch handler.</summary>
    public IEnumerable<string> BatchedTypes => routes.Where(route => route.IsBatched).Select(route => route.EventName);

    /// <summary>Handles one delivery of an entry.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="stopping">A token that ends the wait before a handler.</param>
    /// <param name="drained">A token that cancels the handler.</param>
    public async ValueTask<EntryOutcome> ProcessAsync(InFlightEntry entry, CancellationToken stopping, CancellationToken drained)
    {
        var started = group.Clock.GetTimestamp();
        using var activity = CoordinationDiagnostics.ActivitySource.HasListeners() ? StartActivity(entry) : null;

        var outcome = await HandleAsync(entry, activity, stopping, drained).ConfigureAwait(false);
        if (outcome is EntryOutcome.Failed or EntryOutcome.Interrupted or EntryOutcome.Deferred)
        {
            entry.Count = entry.Count.End(hasFailed: outcome == EntryOutcome.Failed);
            entry.IsCountUnsaved = !await TrySetCountAsync(entry, entry.Count).ConfigureAwait(false);
        }
        else if (outcome != EntryOutcome.Skipped)
        {
            group.Clear(Work);
        }
        Record(outcome, count: 1, started, activity);
        return outcome;
    }

    /// <summary>Returns the route of an entry that may join a batch; otherwise, null.</summary>
    /// <remarks>Only a first delivery may join one. Any other entry could be the cause of an earlier failure or crash.</remarks>
    public EventRoute? BatchRouteOf(InFlightEntry entry)
    {
        var isNew = entry is { WasInBatch: false, KeyFailure: null, Count.Value: 1 } && !IsRepeated(entry);
        return isNew && RouteOf(entry) is { IsBatched: true } route ? route : null;
    }

    /// <summary>Handles entries with one call of their batch handler. A failure counts against none of them.</summary>
    /// <returns>true if all entries can be acknowledged; false if each must be processed by itself.</returns>
    public async Task<bool> TryProcessBatchAsync(List<InFlightEntry> entries, CancellationToken stopping, CancellationToken drained)
    {
        var started = group.Clock.GetTimestamp();
        using var activity = CoordinationDiagnostics.ActivitySource.HasListeners() ? StartActivity(entries) : null;
        var isHandled = false;
        entries.ForEach(entry => entry.HasStarted = true);
        try
        {
            isHandled = await HandleBatchAsync(entries, stopping, drained).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            activity.Fail(e);
            BatchDelivery.LogFailure(group.Logger, e, group.Options.Group, group.Stream, entries.Count);
        }
        if (isHandled)
        {
            group.Clear(Work);
            Record(EntryOutcome.Handled, entries.Count, started, activity);
            return true;
        }
        foreach (var entry in entries)
        {
            entry.HasStarted = false;
            // The handler may have changed the object.
            entry.Value = null;
        }
        return false;
    }

    /// <summary>
    /// Returns the ordering key of the entry, or null if it has none. If the key cannot be determined, sets
    /// <see cref="InFlightEntry.KeyFailure"/>, which makes the delivery fail.
    /// </summary>
    public string? KeyOf(InFlightEntry entry)
    {
        try
        {
            entry.KeyFailure = null;
            return RouteOf(entry) is { OrderingKeyOf: { } keyOf } route ? keyOf(entry.Value ??= route.Decode(entry.Fields)) : null;
        }
        catch (Exception e)
        {
            entry.KeyFailure = e;
            return null;
        }
    }

    /// <summary>Returns true for a retry, a takeover or a requeue.</summary>
    private static bool IsRepeated(InFlightEntry entry)
        => entry.LastOfBatch is null || !StreamFields.Find(entry.Fields, StreamFields.RawOnlyFor).IsNull;

    private static string? TypeOf(InFlightEntry entry) => StreamFields.Find(entry.Fields, StreamFields.RawEventType);

    private static ActivityContext ProducerOf(InFlightEntry entry)
        => ActivityContext.TryParse(StreamFields.Find(entry.Fields, StreamFields.RawTraceParent),
            StreamFields.Find(entry.Fields, StreamFields.RawTraceState), isRemote: true, out var producer) ? producer : default;

    private Activity? StartActivity(InFlightEntry entry)
    {
        var producer = ProducerOf(entry);
        // The producer's span is the parent, so that all events of an order are in a single trace. The OpenTelemetry conventions also
        // require a link.
        var activity = CoordinationDiagnostics.ActivitySource.StartActivity(ActivityKind.Consumer, producer, group.Tags,
            producer == default ? null : [new ActivityLink(producer)], name: $"process {group.Part.Stream}");
        activity?.SetTag("messaging.operation.type", "process");
        activity?.SetTag("messaging.operation.name", "XREADGROUP");
        activity?.SetTag("messaging.client.id", group.Consumer);
        activity?.SetTag("messaging.message.id", (string?)entry.EventId);
        activity?.SetTag("redis.stream.entry_id", entry.Id);
        activity?.SetTag("redis.stream.delivery_count", entry.Count.Deliveries);
        return activity;
    }

    /// <summary>Starts the span of a batch. It has many producers, so it begins its own trace, and links to theirs.</summary>
    private Activity? StartActivity(List<InFlightEntry> batch)
    {
        var links = batch.Select(ProducerOf).Where(producer => producer != default).Select(producer => new ActivityLink(producer));
        var activity = CoordinationDiagnostics.ActivitySource.StartActivity(
            ActivityKind.Consumer, default, group.Tags, links, name: $"process {group.Part.Stream}");
        activity?.SetTag("messaging.operation.type", "process");
        activity?.SetTag("messaging.operation.name", "XREADGROUP");
        activity?.SetTag("messaging.client.id", group.Consumer);
        activity?.SetTag("messaging.batch.message_count", batch.Count);
        return activity;
    }

    private void Record(EntryOutcome outcome, int count, long started, Activity? activity)
    {
        var tags = group.Tags;
        tags.Add("redis.stream.outcome", Name(outcome));
        s_handled.Add(count, tags);
        s_duration.Record(group.Clock.GetElapsedTime(started).TotalSeconds, tags);
        activity?.SetTag("redis.stream.outcome", Name(outcome));
    }

    private static string Name(EntryOutcome outcome) => outcome switch
    {
        EntryOutcome.Handled => "handled",
        EntryOutcome.Skipped => "skipped",
        EntryOutcome.Cancelled => "cancelled",
        EntryOutcome.DeadLettered => "dead_lettered",
        EntryOutcome.Postponed or EntryOutcome.Deferred => "postponed",
        EntryOutcome.Interrupted => "interrupted",
        _ => "failed",
    };

    /// <summary>Returns the route for an entry's event type; null if the group has no handler for it.</summary>
    private EventRoute? RouteOf(InFlightEntry entry)
        // An entry without a type was not written by this library. The first route then explains why it cannot be read.
        => StreamFields.Find(entry.Fields, StreamFields.RawEventType) is { IsNull: false } name
            ? routes.ElementAtOrDefault(Array.IndexOf(_eventNames, name)) : routes[0];

    private async Task<bool> HandleBatchAsync(List<InFlightEntry> entries, CancellationToken stopping, CancellationToken drained)
    {
        var route = RouteOf(entries[0])!;
        var deliveries = entries.ConvertAll(entry => DeliveryOf(entry, route, isInBatch: true));
        using var permit = group.Limits is { } limits ? await limits.AcquireAsync(stopping).ConfigureAwait(false) : null;
        var durability = await confirmer.DurabilityAsync(drained).ConfigureAwait(false);
        if (durability != Durability.Memory)
        {
            var confirming = entries.Select(entry => confirmer.ConfirmAsync(entry, durability, drained));
            var exists = await Task.WhenAll(confirming).ConfigureAwait(false);
            if (exists.Contains(false))
            {
                return false;
            }
        }
        var startedAt = group.Clock.GetUtcNow();
        if (!await BatchDelivery.RunAsync(deliveries, route, (handler, first) => CallAsync(handler, first, drained), drained)
            .ConfigureAwait(false))
        {
            return false;
        }
        foreach (var (entry, delivery) in entries.Zip(deliveries))
        {
            StreamMetrics.DeliveryDuration.Record(Math.Max(0, (startedAt - delivery.Context.OccurredAt).TotalSeconds), group.Tags);
            Handled(entry, delivery);
        }
        return true;
    }

    private async ValueTask<EntryOutcome> HandleAsync(
        InFlightEntry entry, Activity? activity, CancellationToken stopping, CancellationToken drained)
    {
        var isPreparing = false;
        try
        {
            if (StreamFields.Find(entry.Fields, StreamFields.RawOnlyFor) is { IsNull: false } onlyFor && onlyFor != group.Options.Group)
            {
                return EntryOutcome.Skipped;
            }
            if (RouteOf(entry) is not { } route)
            {
                var name = (string)StreamFields.Find(entry.Fields, StreamFields.RawEventType)!;
                return handledTypes is not null && !await handledTypes.ContainsAsync(name, drained).ConfigureAwait(false)
                    ? EntryOutcome.Skipped
                    : throw new StreamDecodeException($"unknown event type '{name}'") { IsNewerVersion = handledTypes is not null };
            }
            if (entry.Count.IsGivenUp || entry.Count.IsAfterLastTry)
            {
                var (reason, cause) = entry.GivenUp ?? ($"not handled in {entry.Count.Deliveries} deliveries", null);
                return await GiveUpAsync(entry, reason, cause, drained).ConfigureAwait(false);
            }
            var delivery = DeliveryOf(entry, route);
            if (entry.KeyFailure is { } failure)
            {
                throw new InvalidOperationException($"The ordering key could not be determined: {failure.Message}", failure);
            }

            isPreparing = true;
            using var permit = group.Limits is { } limits ? await limits.AcquireAsync(stopping).ConfigureAwait(false) : null;
            var durability = await confirmer.DurabilityAsync(drained).ConfigureAwait(false);
            if (durability != Durability.Memory && !await confirmer.ConfirmAsync(entry, durability, drained).ConfigureAwait(false))
            {
                // This makes the acknowledger check the entry again and report the loss.
                (entry.VerifiedBy, entry.WasLost) = (null, true);
                return EntryOutcome.Skipped;
            }
            if (entry.Count.Deliveries == 1)
            {
                StreamMetrics.DeliveryDuration.Record(
                    Math.Max(0, (group.Clock.GetUtcNow() - delivery.Context.OccurredAt).TotalSeconds), group.Tags);
            }
            if (entry.Count.Open > _maxOpen)
            {
                await group.LastTry.WaitAsync(stopping).ConfigureAwait(false);
                isPreparing = false;
                return await TryOnceMoreAsync(entry, route, delivery, drained).ConfigureAwait(false);
            }
            isPreparing = false;
            await CallAsync(route.HandleAsync, delivery, drained).ConfigureAwait(false);
            return Handled(entry, delivery);
        }
        catch (Exception e) when (isPreparing)
        {
            return stopping.IsCancellationRequested || e is LeaseLostException ? EntryOutcome.Cancelled : Interrupt(e);
        }
        catch (StreamDecodeException e) when (e.IsNewerVersion && MayBeKnownSoon(entry, e))
        {
            return await PostponeAsync(entry).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            entry.Failure = e;
            var decision = Decide(entry, e, drained);
            if (!decision.BlamesEvent)
            {
                return decision.Outcome;
            }
            activity.Fail(e);
            if (e is not PermanentFailureException)
            {
                group.Logger.LogWarning(e, "Group {Group} failed to handle entry {EntryId} of {Stream}, delivery {Delivery}.",
                    group.Options.Group, entry.Id, group.Stream, entry.Count.Deliveries);
            }
            var failures = entry.Count.Failures + 1;
            return decision.Outcome == EntryOutcome.Failed ? EntryOutcome.Failed
                : await GiveUpAsync(entry, DeliveryRules.ReasonFor(e, failures), e, drained).ConfigureAwait(false);
        }
    }

    /// <summary>Gives an entry its last try after many crashes, and then releases <see cref="GroupContext.LastTry"/>.</summary>
    /// <remarks>
    /// Another entry may have caused the crashes. Only one entry at a time is therefore marked in Redis, and blamed for a crash.
    /// </remarks>
    private async Task<EntryOutcome> TryOnceMoreAsync(InFlightEntry entry, EventRoute route, Delivery delivery, CancellationToken drained)
    {
        try
        {
            if (!await TrySetCountAsync(entry, entry.Count.BeginLastTry()).ConfigureAwait(false))
            {
                return EntryOutcome.Interrupted;
            }
            await CallAsync(route.HandleAsync, delivery, drained).ConfigureAwait(false);
            return Handled(entry, delivery);
        }
        finally
        {
            // The next entry may crash the process before this one is acknowledged.
            await TrySetCountAsync(entry, entry.Count).ConfigureAwait(false);
            group.LastTry.Release();
        }
    }

    private static EntryOutcome Handled(InFlightEntry entry, Delivery delivery)
    {
        entry.Marks = delivery.MayHaveMarks ? delivery.Marks.Keys : null;
        return EntryOutcome.Handled;
    }

    private Task CallAsync(Func<Delivery, CancellationToken, Task> handlerAsync, Delivery delivery, CancellationToken drained)
        => group.Options.CallAsync(handlerAsync, delivery, group.Clock, _reportOverdue, drained);

    /// <summary>Applies the rules for retries to an exception, and reports an outage.</summary>
    private RetryDecision Decide(InFlightEntry entry, Exception failure, CancellationToken drained)
    {
        var isCancelled = group.Fence is { IsLost: true } || drained.IsCancellationRequested;
        var decision = group.Options.Decide(failure, entry.Count.Failures, entry.Interruptions, isCancelled);
        if (decision.Outcome == EntryOutcome.Deferred)
        {
            entry.RequestedDelay = decision.Delay;
        }
        if (decision.Outcome == EntryOutcome.Interrupted)
        {
            Interrupt(failure);
        }
        return decision;
    }

    private EntryOutcome Interrupt(Exception failure)
    {
        group.Report(Work, failure, LogLevel.Warning);
        return EntryOutcome.Interrupted;
    }

    private EventContext ContextOf(InFlightEntry entry) => new((string)entry.EventIdIn(group.Stream)!)
    {
        DeliveryCount = entry.Count.Deliveries,
        Group = group.Options.Group,
        Epoch = group.Epoch,
        Stream = group.Stream,
        EntryId = entry.Id,
    };

    /// <exception cref="StreamDecodeException">The entry does not contain a valid event.</exception>
    private Delivery DeliveryOf(InFlightEntry entry, EventRoute route, bool isInBatch = false)
    {
        var context = ContextOf(entry) with
        {
            OccurredAt = StreamFields.OccurredAtOf(entry.Id, entry.Fields),
            Headers = StreamFields.HeadersOf(entry.Fields),
        };
        return new Delivery(group.Marks, group.Part.Stream, TypeOf(entry), context, group.Options, group.Logger)
        {
            Event = entry.Value ??= route.Decode(entry.Fields),
            Fence = group.Fence?.Lease,
            IsGivingUp = entry.Count.IsGivenUp,
            // A batch handler never gets a handled event. A larger batch looks for the marks of all its events at once.
            IsRepeated = route.IsBatched ? !isInBatch : IsRepeated(entry),
        };
    }

    /// <summary>Calls the <see cref="IGiveUpHandler{T}"/> if there is one, and then moves the entry to the dead letters.</summary>
    private async ValueTask<EntryOutcome> GiveUpAsync(InFlightEntry entry, string reason, Exception? cause, CancellationToken drained)
    {
        try
        {
            using var last = new Delivery(group.Marks, group.Part.Stream, TypeOf(entry), ContextOf(entry), group.Options, group.Logger);
            if (await last.TryResumeAsync(drained).ConfigureAwait(false))
            {
                return Handled(entry, last);
            }
        }
        catch (Exception e)
        {
            return drained.IsCancellationRequested ? EntryOutcome.Cancelled : Interrupt(e);
        }
        if (RouteOf(entry) is { GiveUpAsync: { } giveUpAsync } route
            // Without this limit, a give-up handler that crashes its process would run for ever.
            && (!entry.Count.IsGivenUp || entry.Count.Open <= _maxOpen))
        {
            // Record this first. Otherwise, a later delivery could succeed after the event has been compensated for.
            if (!entry.Count.IsGivenUp && !await TrySetCountAsync(entry, entry.Count.GiveUp()).ConfigureAwait(false))
            {
                return EntryOutcome.Interrupted;
            }
            (entry.Count, entry.GivenUp) = (entry.Count.IsGivenUp ? entry.Count : entry.Count.GiveUp(), (reason, cause));
            try
            {
                await CallAsync((delivery, token) => giveUpAsync(delivery, reason, token), DeliveryOf(entry, route), drained)
                    .ConfigureAwait(false);
            }
            catch (StreamDecodeException)
            {
                // There is no event to pass to the handler.
            }
            catch (Exception e)
            {
                var decision = Decide(entry, e, drained);
                if (!decision.BlamesEvent)
                {
                    return decision.Outcome;
                }
                group.Logger.LogWarning(e, "The give-up handler of group {Group} failed for entry {EntryId} of {Stream}.",
                    group.Options.Group, entry.Id, group.Stream);
                if (decision.Outcome == EntryOutcome.Failed)
                {
                    return EntryOutcome.Failed;
                }
                reason = DeliveryRules.ReasonFor(reason, e);
            }
        }
        return await DeadLetterAsync(entry, reason, cause).ConfigureAwait(false);
    }

    /// <summary>Stores a delivery count in Redis, so that the next instance knows it if this process crashes.</summary>
    /// <returns>false if it could not be stored, or if the entry is no longer assigned to this instance.</returns>
    private async ValueTask<bool> TrySetCountAsync(InFlightEntry entry, DeliveryCount count)
    {
        try
        {
            (var failure, entry.Failure) = (entry.Failure?.ToString() ?? "", null);
            var untilRetry = Math.Max(group.Options.MaxRetryDelay.TotalMilliseconds, entry.RequestedDelay.TotalMilliseconds);
            return (bool)await group.EvaluateAsync(
                s_setCount, [group.Stream, StreamKeys.FailureOf(group.Stream, group.Options.Group, entry.Id)],
                [group.Name, group.Consumer, entry.Id, entry.EventIdIn(group.Stream), count.Value,
                    failure[..Math.Min(failure.Length, MaxRetryStackTrace)], (long)(untilRetry + s_failureGrace.TotalMilliseconds)])
                .ConfigureAwait(false);
        }
        catch (Exception e) when (RegionNotActiveException.IsCauseOf(e))
        {
            // The region monitor reports this, and the active region delivers the entry again.
            return false;
        }
        catch (Exception e)
        {
            // The entry is still pending and will be delivered again.
            group.Logger.LogDebug(e, "The state of entry {EntryId} of {Stream} could not be recorded yet.", entry.Id, group.Stream);
            return false;
        }
    }

    private async ValueTask<EntryOutcome> DeadLetterAsync(InFlightEntry entry, string reason, Exception? cause)
    {
        var (deadLetters, stackTrace) = (StreamKeys.DeadLettersOf(group.Stream), cause?.ToString() ?? "");
        var traceId = (Activity.Current?.Context ?? ProducerOf(entry)).TraceId;
        try
        {
            // Any other result means that there was nothing to move. The entry was acknowledged or trimmed, or a new primary has given its
            // id to another event.
            if ((long)await group.EvaluateAsync(s_deadLetter, [group.Stream, deadLetters],
                [group.Name, entry.Id, entry.EventIdIn(group.Stream), reason, entry.Count.Deliveries,
                    traceId == default ? "" : traceId.ToString(), stackTrace[..Math.Min(stackTrace.Length, MaxStackTrace)],
                    group.Options.Group]).ConfigureAwait(false) == 1)
            {
                StreamMetrics.DeadLettered.Add(1, group.Tags);
                group.Logger.LogError("Entry {EntryId} of {Stream} was moved to {DeadLetters}: {Reason}.",
                    entry.Id, group.Stream, deadLetters, reason);
            }
            return EntryOutcome.DeadLettered;
        }
        catch (Exception e)
        {
            return Interrupt(e);
        }
    }

    /// <summary>Returns whether an entry with a newer schema version should wait for an upgraded instance.</summary>
    /// <remarks>
    /// The waiting time starts when the entry was appended, or when this instance first received such an entry, whichever is later.
    /// Otherwise, a group that works through a backlog would move old entries to the dead letters immediately.
    /// </remarks>
    private bool MayBeKnownSoon(InFlightEntry entry, StreamDecodeException reason)
    {
        var now = group.Clock.GetUtcNow();
        DateTimeOffset since;
        lock (_lock)
        {
            if (now - _newerVersions.Last > group.Options.NewerVersionsWait + (2 * group.Options.MinIdle))
            {
                _newerVersions.First = now;
                group.Logger.LogWarning(
                    "Group {Group} cannot read entry {EntryId} of {Stream} yet. Such entries wait up to {Wait} for an upgraded instance: {Reason}.",
                    group.Options.Group, entry.Id, group.Stream, group.Options.NewerVersionsWait, reason.Message);
            }
            _newerVersions.Last = now;
            since = _newerVersions.First;
        }
        var appended = StreamFields.AppendedAt(entry.Id);
        // If a client chose the entry id, its time can be in the future.
        return now - (appended > since && appended < now ? appended : since) < group.Options.NewerVersionsWait;
    }

    /// <summary>Leaves the entry to other instances, which claim it after the minimum idle time. This delivery is not counted.</summary>
    private async ValueTask<EntryOutcome> PostponeAsync(InFlightEntry entry)
    {
        try
        {
            await group.EvaluateAsync(s_release, [group.Stream], [group.Name, group.Consumer, 0, entry.Id])
                .ConfigureAwait(false);
            return EntryOutcome.Postponed;
        }
        catch (Exception e)
        {
            return Interrupt(e);
        }
    }
}
