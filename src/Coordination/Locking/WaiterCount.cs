using System.Collections.Concurrent;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

/// <summary>
/// Counts the callers that wait for one kind of lease. The metric reports the recent peak, because most queues come and
/// go between two exports. Safe for concurrent use.
/// </summary>
internal sealed class WaiterCount
{
    private const long PeakMilliseconds = 5000;

    private static readonly ConcurrentDictionary<string, WaiterCount> s_kinds = new();

    private readonly Lock _lock = new();
    private long _current;
    private long _peak;
    private long _peakExpiresAt;

    static WaiterCount() => CoordinationDiagnostics.Meter.CreateObservableGauge(
        "redis.lock.waiters",
        Measure,
        "{waiter}",
        "The most callers in this process that were waiting for leases at the same time, within the last 5 s.");

    public static WaiterCount Of(string kind) => s_kinds.GetOrAdd(kind, _ => new());

    /// <summary>Changes the number of waiters, and returns the recent peak.</summary>
    public long Add(int change)
    {
        lock (_lock)
        {
            var now = Environment.TickCount64;
            var highest = Math.Max(_current, _current + change);
            _current += change;
            if (highest >= _peak || now > _peakExpiresAt)
            {
                _peak = highest;
                _peakExpiresAt = now + PeakMilliseconds;
            }

            return _peak;
        }
    }

    private static IEnumerable<Measurement<long>> Measure()
    {
        foreach (var (kind, count) in s_kinds)
        {
            yield return new Measurement<long>(
                count.Add(0),
                new KeyValuePair<string, object?>("redis.lock.kind", kind));
        }
    }
}
