using System.Collections.Concurrent;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

/// <summary>
/// Counts the callers that wait for one kind of lease. The metric reports the recent peak, because most queues come and go between two
/// exports. Safe for concurrent use.
/// </summary>
internal sealed class WaiterCount
{
    private const long PeakMilliseconds = 5000;

    private static readonly ConcurrentDictionary<string, WaiterCount> s_kinds = new();

    private readonly Lock _lock = new();
    private long _current;
    private (long Count, long Until) _peak;

    static WaiterCount() => CoordinationDiagnostics.Meter.CreateObservableGauge(
        "redis.lock.waiters",
        () => s_kinds.Select(kind => new Measurement<long>(kind.Value.Add(0), KeyValuePair.Create("redis.lock.kind", (object?)kind.Key))),
        "{waiter}", "The most callers in this process that were waiting for leases at the same time, within the last 5 s.");

    public static WaiterCount Of(string kind) => s_kinds.GetOrAdd(kind, _ => new());

    /// <summary>Changes the number of waiters, and returns the recent peak.</summary>
    public long Add(int change)
    {
        lock (_lock)
        {
            var (now, highest) = (Environment.TickCount64, Math.Max(_current, _current + change));
            _current += change;
            _peak = highest >= _peak.Count || now > _peak.Until ? (highest, now + PeakMilliseconds) : _peak;
            return _peak.Count;
        }
    }
}
