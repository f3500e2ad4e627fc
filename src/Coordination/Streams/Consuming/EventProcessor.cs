using System.Diagnostics;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Specifies how a delivery ended and what happens to the entry.</summary>
internal enum EntryOutcome
{
    /// <summary>The handler succeeded. The consumer group must acknowledge the entry.</summary>
    Handled,

    /// <summary>The handler succeeded, and its transaction has acknowledged the entry.</summary>
    Acknowledged,

    /// <summary>
    /// The entry is not meant for this group, or a failover has lost the event. No handler was called.
    /// </summary>
    Skipped,

    /// <summary>The delivery failed. The entry will be retried.</summary>
    Failed,

    /// <summary>The handler was cancelled. The entry stays pending for another instance.</summary>
    Cancelled,

    /// <summary>The entry was moved to the dead letters, which also acknowledges it.</summary>
    DeadLettered,

    /// <summary>The entry has a newer schema version. It stays pending for an upgraded instance.</summary>
    Postponed,
}

/// <summary>Decodes entries, calls their handlers, and moves entries that cannot be handled to the dead letters.</summary>
/// <param name="group">The consumer.</param>
/// <param name="routes">The handlers, one for each event type.</param>
/// <param name="handledTypes">The event types of the whole group; null if the stream has only one type.</param>
/// <param name="confirmer">The object that waits until an event is durable.</param>
internal sealed class EventProcessor(GroupContext group, EventRoute[] routes, HandledTypes? handledTypes, EventConfirmer confirmer)
{
    private static readonly RedisScript s_deadLetter = RedisScript.Load<EventProcessor>("dead-letter", repeatable: true);
    private static readonly RedisScript s_release = RedisScript.Load<EventProcessor>("release-unstarted");
    private static readonly RedisScript s_setCount = RedisScript.Load<EventProcessor>("set-delivery-count", repeatable: true);

    // Metrics of handlers. To add one, create its instrument here and record it in ProcessAsync.
    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "messaging.process.duration", "Duration of processing operation.");

    private static readonly Counter<long> s_handled = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.handled", "{message}", "Deliveries, by outcome.");

    private readonly RedisValue[] _eventNames = Array.ConvertAll(routes, route => StreamFields.Raw(route.EventName));
    private readonly Lock _lock = new();

    // The times when this instance first and last received an entry with a newer schema version. After a pause longer than
    // NewerVersionsWait, the first time is reset.
    private (DateTimeOffset First, DateTimeOffset Last) _newerVersions;

    /// <summary>Handles one delivery of an entry. All handler calls go through this method.</summary>
    public async ValueTask<EntryOutcome> ProcessAsync(InFlightEntry entry, CancellationToken cancellationToken)
    {
        var started = group.Clock.GetTimestamp();
        using var activity = CoordinationDiagnostics.ActivitySource.HasListeners() ? StartActivity(entry) : null;

        var outcome = await HandleAsync(entry, activity, cancellationToken).ConfigureAwait(false);

        var duration = group.Clock.GetElapsedTime(started);
        var tags = group.Tags;
        tags.Add("redis.stream.outcome", Name(outcome));
        s_handled.Add(1, tags);
        s_duration.Record(duration.TotalSeconds, tags);
        activity?.SetTag("redis.stream.outcome", Name(outcome));
        return outcome;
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

    private Activity? StartActivity(InFlightEntry entry)
    {
        ActivityContext.TryParse(StreamFields.Find(entry.Fields, StreamFields.RawTraceParent),
            StreamFields.Find(entry.Fields, StreamFields.RawTraceState), isRemote: true, out var producer);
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

    private static string Name(EntryOutcome outcome) => outcome switch
    {
        EntryOutcome.Handled or EntryOutcome.Acknowledged => "handled",
        EntryOutcome.Skipped => "skipped",
        EntryOutcome.Cancelled => "cancelled",
        EntryOutcome.DeadLettered => "dead_lettered",
        EntryOutcome.Postponed => "postponed",
        _ => "failed",
    };

    /// <summary>Returns the route for an entry's event type; null if the group has no handler for it.</summary>
    private EventRoute? RouteOf(InFlightEntry entry)
        // An entry without a type was not written by this library. The first route then explains why it cannot be read.
        => StreamFields.Find(entry.Fields, StreamFields.RawEventType) is { IsNull: false } name
            ? routes.ElementAtOrDefault(Array.IndexOf(_eventNames, name)) : routes[0];

    private async ValueTask<EntryOutcome> HandleAsync(InFlightEntry entry, Activity? activity, CancellationToken cancellationToken)
    {
        Delivery? delivery = null;
        try
        {
            if (StreamFields.Find(entry.Fields, StreamFields.RawOnlyFor) is { IsNull: false } onlyFor && onlyFor != group.Options.Group)
            {
                return EntryOutcome.Skipped;
            }
            if (RouteOf(entry) is not { } route)
            {
                var name = (string)StreamFields.Find(entry.Fields, StreamFields.RawEventType)!;
                return handledTypes is not null && !await handledTypes.ContainsAsync(name, cancellationToken).ConfigureAwait(false)
                    ? EntryOutcome.Skipped
                    : throw new StreamDecodeException($"unknown event type '{name}'") { IsNewerVersion = handledTypes is not null };
            }
            if (entry.Count.IsAfterLastTry)
            {
                return await GiveUpAsync(entry, entry.GiveUpReason ?? $"not handled in {entry.Count.Deliveries} deliveries",
                    cancellationToken).ConfigureAwait(false);
            }

            var durability = await confirmer.DurabilityAsync(cancellationToken).ConfigureAwait(false);
            delivery = DeliveryOf(entry, route, isDurable: durability != Durability.Memory);
            if (entry.KeyFailure is { } failure)
            {
                throw new InvalidOperationException($"The ordering key could not be determined: {failure.Message}", failure);
            }
            // If all these deliveries had failed, the entry would already be a dead letter. So some of them had no result, because the
            // process crashed or the partition moved to another instance. Another entry may have caused this, so this one gets a last try.
            if (entry.Count.Deliveries > group.Options.MaxDeliveries
                && !await TrySetCountAsync(entry, entry.Count.BeginLastTry()).ConfigureAwait(false))
            {
                return EntryOutcome.Failed;
            }
            if (delivery.IsDurable && !await confirmer.ConfirmAsync(entry, durability, cancellationToken).ConfigureAwait(false))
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
            await route.HandleAsync(delivery, cancellationToken).ConfigureAwait(false);
            return delivery.IsAcknowledged ? EntryOutcome.Acknowledged : EntryOutcome.Handled;
        }
        catch (StreamDecodeException e) when (e.IsNewerVersion && MayBeKnownSoon(entry, e))
        {
            return await PostponeAsync(entry).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            entry.MayBeAcknowledged |= delivery is { MayBeAcknowledged: true };
            if (OutcomeOfInterruption(entry, e, cancellationToken) is { } outcome)
            {
                return outcome;
            }
            activity.Fail(e);
            if (e is PermanentFailureException)
            {
                return await GiveUpAsync(entry, e.Message, cancellationToken).ConfigureAwait(false);
            }
            var deliveries = entry.Count.Deliveries;
            group.Logger.LogWarning(e, "Group {Group} failed to handle entry {EntryId} of {Stream}, delivery {Delivery}.",
                group.Options.Group, entry.Id, group.Stream, deliveries);
            return deliveries < group.Options.MaxDeliveries ? EntryOutcome.Failed
                : await GiveUpAsync(entry, $"failed in {deliveries} deliveries, the last time with {e.GetType().Name}: {e.Message}",
                    cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the outcome of a failure that the event did not cause; null for any other failure.</summary>
    private EntryOutcome? OutcomeOfInterruption(InFlightEntry entry, Exception failure, CancellationToken cancellationToken)
    {
        if (group.Fence is { IsLost: true } || (failure is OperationCanceledException && cancellationToken.IsCancellationRequested))
        {
            return EntryOutcome.Cancelled;
        }
        if (RegionNotActiveException.IsCauseOf(failure))
        {
            // The entry stays pending until this region is active again, or the active region handles it.
            group.Logger.LogDebug("Entry {EntryId} of {Stream} is left to the active region: {Reason}", entry.Id, group.Stream,
                failure.Message);
            return EntryOutcome.Failed;
        }
        return null;
    }

    /// <exception cref="StreamDecodeException">The entry does not contain a valid event.</exception>
    private Delivery DeliveryOf(InFlightEntry entry, EventRoute route, bool isDurable = false)
    {
        var context = new EventContext((string)entry.EventIdIn(group.Stream)!)
        {
            OccurredAt = StreamFields.OccurredAtOf(entry.Id, entry.Fields),
            DeliveryCount = entry.Count.Deliveries,
            Headers = StreamFields.HeadersOf(entry.Fields),
            Group = group.Options.Group,
            Stream = group.Stream,
            EntryId = entry.Id,
        };
        return new Delivery(group.Part.Stream, entry.Value ??= route.Decode(entry.Fields), context, group.Options)
        {
            Deployment = group.Deployment,
            Fence = group.Fence,
            IsDurable = isDurable,
            IsGivingUp = entry.Count.IsGivenUp,
        };
    }

    /// <summary>Calls the <see cref="IGiveUpHandler{T}"/> if there is one, and then moves the entry to the dead letters.</summary>
    private async ValueTask<EntryOutcome> GiveUpAsync(InFlightEntry entry, string reason, CancellationToken cancellationToken)
    {
        if (RouteOf(entry) is { GiveUpAsync: { } giveUpAsync } route
            // Without this limit, a give-up handler that crashes its process would run for ever.
            && (!entry.Count.IsGivenUp || entry.Count.Attempt <= group.Options.MaxDeliveries))
        {
            // Record this first. Otherwise, a later delivery could succeed after the event has been compensated for.
            if (!entry.Count.IsGivenUp && !await TrySetCountAsync(entry, entry.Count.GiveUp()).ConfigureAwait(false))
            {
                return EntryOutcome.Failed;
            }
            (entry.Count, entry.GiveUpReason) = (entry.Count.IsGivenUp ? entry.Count : entry.Count.GiveUp(), reason);
            try
            {
                await giveUpAsync(DeliveryOf(entry, route), reason, cancellationToken).ConfigureAwait(false);
            }
            catch (StreamDecodeException)
            {
                // There is no event to pass to the handler.
            }
            catch (Exception e)
            {
                if (OutcomeOfInterruption(entry, e, cancellationToken) is { } outcome)
                {
                    return outcome;
                }
                group.Logger.LogWarning(e, "The give-up handler of group {Group} failed for entry {EntryId} of {Stream}.",
                    group.Options.Group, entry.Id, group.Stream);
                if (e is not PermanentFailureException && entry.Count.Attempt < group.Options.MaxDeliveries)
                {
                    return EntryOutcome.Failed;
                }
                reason += $"; the give-up handler failed too, with {e.GetType().Name}: {e.Message}";
            }
        }
        return await DeadLetterAsync(entry, reason, entry.Count.Deliveries).ConfigureAwait(false);
    }

    /// <summary>Stores a delivery count in Redis, so that the next instance knows it if this process crashes.</summary>
    /// <returns>false if it could not be stored, or if the entry is no longer assigned to this instance.</returns>
    private async ValueTask<bool> TrySetCountAsync(InFlightEntry entry, DeliveryCount count)
    {
        try
        {
            return (bool)await group.EvaluateAsync(s_setCount, [group.Stream], [group.Options.Group, group.Consumer, entry.Id, count.Value])
                .ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // The entry is still pending and will be delivered again.
            group.Logger.LogDebug(e, "The state of entry {EntryId} of {Stream} could not be recorded yet.", entry.Id, group.Stream);
            return false;
        }
    }

    private async ValueTask<EntryOutcome> DeadLetterAsync(InFlightEntry entry, string reason, long deliveries)
    {
        var deadLetters = StreamKeys.DeadLettersOf(group.Stream);
        try
        {
            // Any other result means that there was nothing to move. The entry was acknowledged or trimmed, or a new primary has given its
            // id to another event.
            if ((long)await group.EvaluateAsync(s_deadLetter, [group.Stream, deadLetters],
                [group.Options.Group, entry.Id, entry.EventIdIn(group.Stream), reason, deliveries]).ConfigureAwait(false) == 1)
            {
                StreamMetrics.DeadLettered.Add(1, group.Tags);
                group.Logger.LogError("Entry {EntryId} of {Stream} was moved to {DeadLetters}: {Reason}.",
                    entry.Id, group.Stream, deadLetters, reason);
            }
            return EntryOutcome.DeadLettered;
        }
        catch (Exception e)
        {
            // The entry is still pending and will be delivered again.
            group.Logger.LogWarning(e, "Entry {EntryId} of {Stream} could not be moved to the dead letters yet.", entry.Id, group.Stream);
            return EntryOutcome.Failed;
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
            if (now - _newerVersions.Last > group.Options.NewerVersionsWait)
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
            await group.EvaluateAsync(s_release, [group.Stream], [group.Options.Group, group.Consumer, 0, entry.Id])
                .ConfigureAwait(false);
            return EntryOutcome.Postponed;
        }
        catch (Exception e)
        {
            group.Logger.LogDebug(e, "Entry {EntryId} of {Stream} could not be released.", entry.Id, group.Stream);
            return EntryOutcome.Failed;
        }
    }
}
