using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

/// <summary>Counts deliveries, retries and dead letters. The spans of handlers are in <c>HandlerTelemetry</c>.</summary>
internal static class StreamMetrics
{
    public static readonly Counter<long> DeadLettered = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.dead_lettered", "{message}", "Entries moved to the dead letters.");

    public static readonly Counter<long> Retries = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.retries", "{message}", "Failed entries that were delivered again after their backoff.");

    public static readonly Counter<long> Reclaimed = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.reclaimed",
        "{message}",
        "Pending entries taken from a silent consumer.");

    public static readonly Counter<long> Failures = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.failures",
        "{failure}",
        "Failed attempts of a consumer's own work, such as reading or acknowledging.");

    public static readonly Counter<long> Handled = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.stream.handled", "{message}", "Deliveries, by outcome.");

    public static readonly Histogram<double> DeliveryDuration = CoordinationDiagnostics.Duration(
        "redis.stream.delivery.duration", "Time between an event and the first call to its handler.");

    /// <summary>
    /// Initializes the counters of rare events with 0. Otherwise, a dashboard that shows rates would miss the first event.
    /// </summary>
    public static void Begin(TagList tags)
    {
        Counter<long>[] rare = [DeadLettered, Retries, Reclaimed];
        foreach (var counter in rare)
        {
            counter.AddSafely(0, tags);
        }
    }

    /// <summary>Counts the events that the queue has moved by itself.</summary>
    public static void CountQueued(StreamPart part, string group, long reclaimed, long retries, long skipped)
    {
        if (reclaimed + retries + skipped == 0)
        {
            return;
        }

        var tags = StreamTelemetry.Tags(part, group);
        Reclaimed.AddSafely(reclaimed, tags);
        Retries.AddSafely(retries, tags);
        if (skipped > 0)
        {
            tags.Add("redis.stream.outcome", "skipped");
            Handled.AddSafely(skipped, tags);
        }
    }
}
