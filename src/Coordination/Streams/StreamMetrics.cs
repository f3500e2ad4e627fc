using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>
/// Defines the metrics of consumer groups. The metrics of handlers are in <see cref="Streams.Consuming.HandlerTelemetry"/>.
/// The gauges report the latest sample of each group that this process runs or monitors.
/// </summary>
internal static class StreamMetrics
{
    private static readonly ConcurrentDictionary<(StreamPart Part, string Group), ConsumerGroupStatus> s_groups = new();

    public static readonly Counter<long> DeadLettered = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.dead_lettered", "{message}", "Entries moved to the dead letters.");

    public static readonly Counter<long> Retries = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.retries", "{message}", "Failed entries that were delivered again after their backoff.");

    public static readonly Counter<long> Reclaimed = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.reclaimed",
        "{message}",
        "Pending entries taken from a silent consumer.");

    public static readonly Counter<long> Vanished = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.vanished", "{message}", "Entries that were deleted from the stream while they were pending.");

    public static readonly Counter<long> Failures = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.failures",
        "{failure}",
        "Failed attempts of a consumer's own work, such as reading or acknowledging.");

    public static readonly Counter<long> Handled = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.handled", "{message}", "Deliveries, by outcome.");

    public static readonly Histogram<double> DeliveryDuration = CoordinationDiagnostics.Duration(
        "redis.stream.delivery.duration", "Time between an event and the first call to its handler.");

    static StreamMetrics()
    {
        var meter = CoordinationDiagnostics.Meter;
        meter.CreateObservableGauge(
            "redis.stream.lag",
            () => Observe<long>(static status => status.Lag),
            "{message}",
            "Entries not delivered to the group yet. Absent while Redis does not know the number.");
        meter.CreateObservableGauge(
            "redis.stream.pending",
            () => Observe<long>(static status => status.Pending),
            "{message}",
            "Entries delivered and not acknowledged.");
        meter.CreateObservableGauge(
            "redis.stream.oldest_pending.age",
            () => Observe<double>(static status => status.OldestPendingAge?.TotalSeconds),
            "s",
            "Time since the oldest pending entry was appended. Absent while none is pending.");
        meter.CreateObservableGauge(
            "redis.stream.silence",
            () => Observe<double>(static status => status.SilentFor?.TotalSeconds),
            "s",
            "Time since a consumer of the group last requested new entries. Absent while all entries are delivered.");
        meter.CreateObservableGauge(
            "redis.stream.dead_letters",
            ObserveDeadLetters,
            "{message}",
            "Dead letters of the stream, for all groups.");
    }

    public static TagList Tags(StreamPart part, string? group = null)
    {
        var tags = new TagList { { "messaging.system", "redis" }, { "messaging.destination.name", part.Stream } };
        if (group is not null)
        {
            tags.Add("messaging.consumer.group.name", group);
        }

        if (part.Number is { } number)
        {
            tags.Add("messaging.destination.partition.id", number.ToString(CultureInfo.InvariantCulture));
        }

        return tags;
    }

    /// <summary>Starts the span of an event that is being published. It does not become the current span.</summary>
    public static Activity? StartSend(StreamPart part, string eventId)
    {
        if (!CoordinationDiagnostics.ActivitySource.HasListeners())
        {
            return null;
        }

        var tags = Tags(part);
        tags.Add("messaging.operation.type", "send");
        tags.Add("messaging.operation.name", "XADD");
        tags.Add("messaging.message.id", eventId);
        return CoordinationDiagnostics.StartDetached(
            $"send {part.Stream}", ActivityKind.Producer, Activity.Current, tags);
    }

    /// <summary>
    /// Initializes the counters of rare events with 0. Otherwise, a dashboard that shows rates would miss the first event.
    /// </summary>
    public static void Begin(TagList tags)
    {
        Counter<long>[] rare = [DeadLettered, Retries, Reclaimed, Vanished];
        foreach (var counter in rare)
        {
            counter.Add(0, tags);
        }
    }

    /// <summary>Counts the events that the queue has moved by itself.</summary>
    public static void CountQueued(StreamPart part, string group, long reclaimed, long retries, long skipped)
    {
        if (reclaimed + retries + skipped == 0)
        {
            return;
        }

        var tags = Tags(part, group);
        Reclaimed.Add(reclaimed, tags);
        Retries.Add(retries, tags);
        if (skipped > 0)
        {
            tags.Add("redis.stream.outcome", "skipped");
            Handled.Add(skipped, tags);
        }
    }

    /// <summary>Samples the state of a group. The gauges report it until <see cref="Forget"/> is called.</summary>
    public static async Task SampleAsync(
        RedisDeployment deployment,
        StreamPart part,
        string group,
        CancellationToken cancellationToken)
    {
        var status = await RedisConsumerGroups.DescribeAsync(deployment, part, group, cancellationToken)
            .ConfigureAwait(false);
        if (status is not null)
        {
            s_groups[(part, group)] = status;
        }
    }

    public static void Forget(StreamPart part, string group) => s_groups.TryRemove((part, group), out _);

    private static IEnumerable<Measurement<long>> ObserveDeadLetters()
    {
        foreach (var ofPart in s_groups.GroupBy(sample => sample.Key.Part))
        {
            var count = ofPart.Max(sample => sample.Value.DeadLetters);
            yield return new Measurement<long>(count, Tags(ofPart.Key));
        }
    }

    private static IEnumerable<Measurement<TValue>> Observe<TValue>(Func<ConsumerGroupStatus, TValue?> value)
        where TValue : struct
    {
        foreach (var ((part, group), status) in s_groups)
        {
            if (value(status) is { } known)
            {
                yield return new Measurement<TValue>(known, Tags(part, group));
            }
        }
    }
}
