using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The recent peak of the number of waiters, and the name and length of the longest queue.</summary>
internal sealed record LockContention(long Waiters, string? Lock, long LongestQueue);

/// <summary>
/// Counts the callers that wait for one kind of lease. The metric reports the recent peak, because most queues come and
/// go between two exports. Safe for concurrent use.
/// </summary>
internal sealed class WaiterCount
{
    private static readonly TimeSpan s_peakPeriod = TimeSpan.FromSeconds(5);
    private static readonly ConcurrentDictionary<string, WaiterCount> s_kinds = new();

    private readonly Lock _lock = new();
    private readonly Dictionary<string, long> _queues = [];
    private readonly RecentPeak _total = new(s_peakPeriod);
    private readonly RecentPeak _longest = new(s_peakPeriod);
    private long _current;

    static WaiterCount() => CoordinationDiagnostics.Meter.CreateObservableGauge(
        "redis.lock.waiters",
        Measure,
        "{waiter}",
        "The most callers in this process that were waiting for leases at the same time, within the last 5 s.");

    public static WaiterCount Of(string kind) => s_kinds.GetOrAdd(kind, _ => new());

    /// <summary>Returns the contention for each kind of lease that has recently had waiters in this instance.</summary>
    public static IEnumerable<LockContention> ReadAll()
        => s_kinds.Values.Select(count => count.Read()).Where(contention => contention.Waiters > 0);

    /// <summary>Changes the number of waiters for a lease.</summary>
    public void Add(string resource, int change)
    {
        lock (_lock)
        {
            // The values before the change are enough, because the next change or reading records the new ones.
            _queues.Remove(resource, out var length);
            _longest.Record(length, resource);
            _total.Record(_current);

            _current += change;
            if (length + change > 0)
            {
                _queues[resource] = length + change;
            }
        }
    }

    public LockContention Read()
    {
        lock (_lock)
        {
            _total.Record(_current);
            foreach (var (resource, length) in _queues)
            {
                _longest.Record(length, resource);
            }

            return new LockContention(_total.Value, _longest.Name, _longest.Value);
        }
    }

    private static IEnumerable<Measurement<long>> Measure()
    {
        foreach (var (kind, count) in s_kinds)
        {
            yield return new Measurement<long>(
                count.Read().Waiters,
                new KeyValuePair<string, object?>("redis.lock.kind", kind));
        }
    }
}
