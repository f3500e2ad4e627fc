using System.Diagnostics;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Specifies how a delivery ended and what happens to the entry.</summary>
internal enum EntryOutcome
{
    /// <summary>The handler succeeded. The consumer group must acknowledge the entry.</summary>
    Handled,

    /// <summary>The handler succeeded and has acknowledged the entry.</summary>
    Acknowledged,

    /// <summary>
    /// The entry is a requeued dead letter of another group, or a failover has lost the event. No handler was called.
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

/// <summary>Measures and traces each handler call. The derived class calls the handler, because it knows the event type.</summary>
internal abstract class EventProcessor(GroupContext group)
{
    // Metrics of handlers. To add one, create its instrument here and record it in ProcessAsync.
    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "messaging.process.duration", "Duration of processing operation.");

    private static readonly Counter<long> s_handled = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.handled", "{message}", "Deliveries, by outcome.");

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
    public abstract string? KeyOf(InFlightEntry entry);

    /// <summary>Decodes the entry and calls the handler, or moves the entry to the dead letters.</summary>
    protected abstract ValueTask<EntryOutcome> HandleAsync(InFlightEntry entry, Activity? activity, CancellationToken cancellationToken);

    private Activity? StartActivity(InFlightEntry entry)
    {
        ActivityContext.TryParse(StreamFields.Find(entry.Fields, StreamFields.RawTraceParent),
            StreamFields.Find(entry.Fields, StreamFields.RawTraceState), isRemote: true, out var producer);
        // The producer's span is the parent, so that all events of an order are in a single trace. The OpenTelemetry conventions also
        // require a link.
        var activity = CoordinationDiagnostics.ActivitySource.StartActivity(ActivityKind.Consumer, producer, group.Tags,
            producer == default ? null : [new ActivityLink(producer)], name: $"process {group.Part.Topic}");
        activity?.SetTag("messaging.operation.type", "process");
        activity?.SetTag("messaging.operation.name", "XREADGROUP");
        activity?.SetTag("messaging.client.id", group.Consumer);
        activity?.SetTag("messaging.message.id", (string?)entry.EventId);
        activity?.SetTag("redis.stream.entry_id", entry.Id);
        activity?.SetTag("redis.stream.delivery_count", entry.DeliveryCount);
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
}

/// <summary>Decodes entries, calls the handler, and moves entries that cannot be handled to the dead letters.</summary>
internal sealed class EventProcessor<T>(
    GroupContext group, StreamTopic<T> topic, IStreamHandler<T> handler, Func<T, string?>? orderBy, EventConfirmer? confirmer)
    : EventProcessor(group)
    where T : class
{
    private static readonly RedisScript s_deadLetter = RedisScript.Load<EventProcessor>("dead-letter", repeatable: true);
    private static readonly RedisScript s_release = RedisScript.Load<EventProcessor>("release-unstarted");
    private static readonly RedisScript s_beginLastTry = RedisScript.Load<EventProcessor>("begin-last-try", repeatable: true);

    /// <summary>
    /// A number that is added to the delivery count in Redis when an entry's last try begins. The number is higher than any
    /// <see cref="ConsumerGroupOptions.MaxDeliveries"/>, so that other instances can recognize the last try.
    /// </summary>
    private const long LastTry = 1L << 32;

    private readonly GroupContext _group = group;
    private readonly Lock _lock = new();

    // The times when this instance first and last received an entry with a newer schema version. After a pause longer than
    // NewerVersionsWait, the first time is reset.
    private (DateTimeOffset First, DateTimeOffset Last) _newerVersions;

    public override string? KeyOf(InFlightEntry entry)
    {
        try
        {
            entry.KeyFailure = null;
            return orderBy?.Invoke(Decode(entry));
        }
        catch (Exception e)
        {
            entry.KeyFailure = e;
            return null;
        }
    }

    protected override async ValueTask<EntryOutcome> HandleAsync(
        InFlightEntry entry, Activity? activity, CancellationToken cancellationToken)
    {
        try
        {
            if (StreamFields.Find(entry.Fields, StreamFields.RawOnlyFor) is { IsNull: false } onlyFor && onlyFor != _group.Options.Group)
            {
                return EntryOutcome.Skipped;
            }
            if (entry.DeliveryCount > LastTry)
            {
                var deliveries = entry.DeliveryCount - LastTry - 1;
                return await DeadLetterAsync(entry, $"not handled in {deliveries} deliveries", deliveries).ConfigureAwait(false);
            }
            var message = new StreamMessage<T>(topic, _group.Options.Group, entry.Id, (string)entry.EventIdIn(topic.Key)!,
                StreamFields.OccurredAtOf(entry.Id, entry.Fields), entry.DeliveryCount, Decode(entry))
            {
                Fence = _group.Fence,
                IsDurable = confirmer is not null,
            };
            if (entry.KeyFailure is { } failure)
            {
                throw new InvalidOperationException($"The ordering key could not be determined: {failure.Message}", failure);
            }
            // If all these deliveries had failed, the entry would already be a dead letter. So some of them had no result, because the
            // process crashed or the partition moved to another instance. Another entry may have caused this, so this one gets a last try.
            if (entry.DeliveryCount > _group.Options.MaxDeliveries && !await BeginLastTryAsync(entry).ConfigureAwait(false))
            {
                return EntryOutcome.Failed;
            }
            if (confirmer is not null && !await confirmer.ConfirmAsync(entry, cancellationToken).ConfigureAwait(false))
            {
                // This makes the acknowledger check the entry again and report the loss.
                (entry.VerifiedBy, entry.WasLost) = (null, true);
                return EntryOutcome.Skipped;
            }
            if (entry.DeliveryCount == 1)
            {
                StreamMetrics.DeliveryDuration.Record(Math.Max(0, (_group.Clock.GetUtcNow() - message.OccurredAt).TotalSeconds),
                    _group.Tags);
            }
            return await handler.HandleAsync(message, cancellationToken).ConfigureAwait(false) == HandlerResult.Acknowledged
                ? EntryOutcome.Acknowledged
                : EntryOutcome.Handled;
        }
        catch (StreamDecodeException e) when (e.IsNewerVersion && MayBeKnownSoon(entry, e))
        {
            return await PostponeAsync(entry).ConfigureAwait(false);
        }
        catch (Exception) when (_group.Fence is { WasRefused: true })
        {
            return EntryOutcome.Cancelled;
        }
        catch (PermanentFailureException e)
        {
            activity.Fail(e);
            return await DeadLetterAsync(entry, e.Message, entry.DeliveryCount).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            return EntryOutcome.Cancelled;
        }
        catch (Exception e) when (RegionNotActiveException.IsCauseOf(e))
        {
            // The entry did not cause this failure. It stays pending until this region is active again, or the active region handles it.
            _group.Logger.LogDebug("Entry {EntryId} of {Stream} is left to the active region: {Reason}", entry.Id, _group.Stream,
                e.Message);
            return EntryOutcome.Failed;
        }
        catch (Exception e)
        {
            activity.Fail(e);
            _group.Logger.LogWarning(e, "Group {Group} failed to handle entry {EntryId} of {Stream}, delivery {Delivery}.",
                _group.Options.Group, entry.Id, _group.Stream, entry.DeliveryCount);
            return entry.DeliveryCount < _group.Options.MaxDeliveries
                ? EntryOutcome.Failed
                : await DeadLetterAsync(entry,
                    $"failed in {entry.DeliveryCount} deliveries, the last time with {e.GetType().Name}: {e.Message}", entry.DeliveryCount)
                        .ConfigureAwait(false);
        }
    }

    private T Decode(InFlightEntry entry)
    {
        var value = (T?)entry.Value ?? topic.Decode(entry.Fields);
        entry.Value = value;
        return value;
    }

    /// <summary>
    /// Records in Redis that the last try begins. If this process crashes while it handles the entry, the next instance moves the entry to
    /// the dead letters.
    /// </summary>
    private async ValueTask<bool> BeginLastTryAsync(InFlightEntry entry)
    {
        try
        {
            await _group.EvaluateAsync(s_beginLastTry, [_group.Stream],
                [_group.Options.Group, _group.Consumer, entry.Id, LastTry + entry.DeliveryCount]).ConfigureAwait(false);
            return true;
        }
        catch (Exception e) when (_group.Fence is not { WasRefused: true })
        {
            // The entry is still pending and will be delivered again.
            _group.Logger.LogDebug(e, "The last attempt for entry {EntryId} of {Stream} could not be recorded yet.", entry.Id, _group.Stream);
            return false;
        }
    }

    private async ValueTask<EntryOutcome> DeadLetterAsync(InFlightEntry entry, string reason, long deliveries)
    {
        var deadLetters = StreamKeys.DeadLettersOf(_group.Stream);
        try
        {
            // Any other result means that there was nothing to move. The entry was acknowledged or trimmed, or a new primary has given its
            // id to another event.
            if ((long)await _group.EvaluateAsync(s_deadLetter, [_group.Stream, deadLetters],
                [_group.Options.Group, entry.Id, entry.EventIdIn(_group.Stream), reason, deliveries]).ConfigureAwait(false) == 1)
            {
                StreamMetrics.DeadLettered.Add(1, _group.Tags);
                _group.Logger.LogError("Entry {EntryId} of {Stream} was moved to {DeadLetters}: {Reason}.",
                    entry.Id, _group.Stream, deadLetters, reason);
            }
            return EntryOutcome.DeadLettered;
        }
        catch (Exception e)
        {
            // The entry is still pending and will be delivered again.
            _group.Logger.LogWarning(e, "Entry {EntryId} of {Stream} could not be moved to the dead letters yet.", entry.Id, _group.Stream);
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
        var now = _group.Clock.GetUtcNow();
        DateTimeOffset since;
        lock (_lock)
        {
            if (now - _newerVersions.Last > _group.Options.NewerVersionsWait)
            {
                _newerVersions.First = now;
                _group.Logger.LogWarning(
                    "Group {Group} cannot read entry {EntryId} of {Stream} yet. Such entries wait up to {Wait} for an upgraded instance: {Reason}.",
                    _group.Options.Group, entry.Id, _group.Stream, _group.Options.NewerVersionsWait, reason.Message);
            }
            _newerVersions.Last = now;
            since = _newerVersions.First;
        }
        var appended = StreamFields.AppendedAt(entry.Id);
        // If a client chose the entry id, its time can be in the future.
        return now - (appended > since && appended < now ? appended : since) < _group.Options.NewerVersionsWait;
    }

    /// <summary>Leaves the entry to other instances, which claim it after the minimum idle time. This delivery is not counted.</summary>
    private async ValueTask<EntryOutcome> PostponeAsync(InFlightEntry entry)
    {
        try
        {
            await _group.EvaluateAsync(s_release, [_group.Stream], [_group.Options.Group, _group.Consumer, 0, entry.Id])
                .ConfigureAwait(false);
            return EntryOutcome.Postponed;
        }
        catch (Exception e)
        {
            _group.Logger.LogDebug(e, "Entry {EntryId} of {Stream} could not be released.", entry.Id, _group.Stream);
            return EntryOutcome.Failed;
        }
    }
}
