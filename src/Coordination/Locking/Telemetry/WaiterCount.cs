using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Security.Cryptography;
using System.Text;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The waiters for one kind of lease in one process.</summary>
/// <param name="Waiters">The current number of waiters.</param>
/// <param name="Peak">The highest recent number of waiters.</param>
/// <param name="Lock">The name of the lease that has recently had the longest queue.</param>
/// <param name="LongestQueue">The length of that queue.</param>
/// <param name="Queues">The current lengths of the longest queues, by <see cref="WaiterCount.IdOf"/>.</param>
internal sealed record LockContention(long Waiters, long Peak, string? Lock, long LongestQueue, Dictionary<string, long> Queues);

/// <summary>
/// Counts the callers that wait for one kind of lease. The metric reports the recent peak, because most queues come and
/// go between two exports. Safe for concurrent use.
/// </summary>
internal sealed class WaiterCount
{
    private const int MaxReportedQueues = 20;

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
        => s_kinds.Values.Select(count => count.Read()).Where(contention => contention.Peak > 0);

    /// <summary>Returns the id of a lease in reports. Its name can contain personal data, and all services can read the reports.</summary>
    public static string IdOf(string resource)
    {
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(HashTag.OrDefault(resource)));
        return Convert.ToHexStringLower(hash, 0, 8);
    }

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

            var queues = _queues
                .OrderByDescending(queue => queue.Value)
                .Take(MaxReportedQueues)
                .AggregateBy(queue => IdOf(queue.Key), 0L, (length, queue) => length + queue.Value);
            return new LockContention(_current, _total.Value, _longest.Name, _longest.Value, queues.ToDictionary());
        }
    }

    private static IEnumerable<Measurement<long>> Measure()
    {
        foreach (var (kind, count) in s_kinds)
        {
            yield return new Measurement<long>(
                count.Read().Peak,
                new KeyValuePair<string, object?>("redis.lock.kind", kind));
        }
    }
}
