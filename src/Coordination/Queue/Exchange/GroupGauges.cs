using System.Collections.Concurrent;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination.Queue;

/// <summary>Reports the latest sample of each consumer group that this instance runs or monitors.</summary>
internal static class GroupGauges
{
    private static readonly ConcurrentDictionary<(StreamPart Part, string Group), ConsumerGroupStatus> s_groups = new();

    static GroupGauges()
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
            "redis.stream.lost",
            () => Observe<long>(static status => status.LostEntries),
            "{message}",
            "Entries that were deleted before the group had handled them. Returns to 0 an hour after the last loss.");
        meter.CreateObservableGauge(
            "redis.stream.dead_letters",
            ObserveDeadLetters,
            "{message}",
            "Dead letters of the stream, for all groups.");
    }

    /// <summary>Reports the state of a group until <see cref="Forget"/> is called.</summary>
    public static void Record(StreamPart part, ConsumerGroupStatus status) => s_groups[(part, status.Group)] = status;

    public static void Forget(StreamPart part, string group) => s_groups.TryRemove((part, group), out _);

    private static IEnumerable<Measurement<long>> ObserveDeadLetters()
    {
        foreach (var ofPart in s_groups.GroupBy(sample => sample.Key.Part))
        {
            var count = ofPart.Max(sample => sample.Value.DeadLetters);
            yield return new Measurement<long>(count, StreamTelemetry.Tags(ofPart.Key));
        }
    }

    private static IEnumerable<Measurement<TValue>> Observe<TValue>(Func<ConsumerGroupStatus, TValue?> value)
        where TValue : struct
    {
        foreach (var ((part, group), status) in s_groups)
        {
            if (value(status) is { } known)
            {
                yield return new Measurement<TValue>(known, StreamTelemetry.Tags(part, group));
            }
        }
    }
}
