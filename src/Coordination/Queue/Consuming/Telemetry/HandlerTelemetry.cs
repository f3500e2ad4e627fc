using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination.Queue;

/// <summary>Creates the spans and metrics of handlers. Safe for concurrent use.</summary>
internal sealed class HandlerTelemetry(GroupContext group)
{
    private const string OperationName = "XREADGROUP";

    // To add a metric, create its instrument here and use it in Record.
    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "messaging.process.duration", "Duration of processing operation.");

    private readonly TagList[] _tags = [.. group.Stream.Parts.Select(part => StreamTelemetry.Tags(part, group.Name))];

    public static ActivityContext ProducerOf(QueuedEvent entry)
    {
        var parent = entry.Field(StreamFields.RawTraceParent);
        var state = entry.Field(StreamFields.RawTraceState);
        return ActivityContext.TryParse(parent, state, isRemote: true, out var producer) ? producer : default;
    }

    /// <summary>
    /// Starts the span of a delivery. It is a child of the producer's span, so that both are in one trace. Only a repeated
    /// timer starts a new trace; see <see cref="TimerTrace"/>.
    /// </summary>
    public Activity? Start(StreamPart part, QueuedEvent entry)
    {
        if (!CoordinationDiagnostics.ActivitySource.HasListeners())
        {
            return null;
        }

        var producer = ProducerOf(entry);
        var isNewTrace = TimerTrace.EndsAt(producer);
        var activity = Start(part, isNewTrace ? default : producer, [entry]);
        if (isNewTrace)
        {
            TimerTrace.MarkNewTrace(activity);
        }

        TraceBaggage.Restore(activity, entry.Field(StreamFields.RawBaggage));
        activity?.SetTag("messaging.message.id", entry.EventIdIn(part));
        activity?.SetTag("redis.stream.entry_id", entry.Id);
        activity?.SetTag("redis.stream.delivery_count", entry.Attempts.Counted);
        return activity;
    }

    /// <summary>Starts the span of a batch. It has many producers, so it begins its own trace.</summary>
    public Activity? Start(StreamPart part, IReadOnlyList<QueuedEvent> batch)
    {
        return Start(part, parent: default, batch)?.SetTag("messaging.batch.message_count", batch.Count);
    }

    public void Record(StreamPart part, DeliveryDecision decision, int count, long started, Activity? activity)
    {
        var name = NameOf(decision.Outcome);
        var tags = _tags[part.Number ?? 0];
        tags.Add("redis.stream.outcome", name);
        StreamMetrics.Handled.AddSafely(count, tags);

        tags.Add("messaging.operation.name", OperationName);
        if (decision.BlamesEvent)
        {
            tags.Add("error.type", decision.Cause?.GetType().FullName ?? name);
        }

        s_duration.RecordSafely(group.Clock.GetElapsedTime(started).TotalSeconds, tags);
        activity?.SetTag("redis.stream.outcome", name);
    }

    /// <summary>Records the time between an event and the first call of its handler.</summary>
    public void RecordDelay(Delivery delivery, DateTimeOffset startedAt)
    {
        if (delivery.Context.DeliveryCount > 1)
        {
            return;
        }

        var delay = startedAt - delivery.Context.OccurredAt;
        StreamMetrics.DeliveryDuration.RecordSafely(Math.Max(0, delay.TotalSeconds), _tags[delivery.Run.Part.Number ?? 0]);
    }

    private static string NameOf(EntryOutcome outcome) => outcome switch
    {
        EntryOutcome.Handled => "handled",
        EntryOutcome.Skipped => "skipped",
        EntryOutcome.Cancelled => "cancelled",
        EntryOutcome.DeadLettered => "dead_lettered",
        EntryOutcome.Unreadable or EntryOutcome.Deferred => "postponed",
        EntryOutcome.Interrupted => "interrupted",
        _ => "failed",
    };

    private Activity? Start(StreamPart part, ActivityContext parent, IReadOnlyList<QueuedEvent> entries)
    {
        // The OpenTelemetry conventions require a link to each producer.
        var links = entries.Select(ProducerOf)
            .Where(producer => producer != default)
            .Select(producer => new ActivityLink(producer));
        var activity = CoordinationDiagnostics.ActivitySource
            .StartSafely($"process {part.Stream}", ActivityKind.Consumer, parent, _tags[part.Number ?? 0], links);
        activity?.SetTag("messaging.operation.type", "process");
        activity?.SetTag("messaging.operation.name", OperationName);
        activity?.SetTag("messaging.client.id", group.Consumer);
        return activity;
    }
}
