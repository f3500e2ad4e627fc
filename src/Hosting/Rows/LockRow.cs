using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Hosting.Rows;

/// <summary>Shows the waiters in all services, and the lock with the longest queue.</summary>
internal sealed class LockRow(string redis) : StatusRow($"{redis}-locks", "Lock contention", "LockClosed", "locks")
{
    private const int ManyWaiters = 10;
    private const int MaxNameLength = 12;

    private readonly RecentPeak _peak = new(PeakPeriod);

    public void Update(IEnumerable<InstanceReport> reports)
    {
        var locks = InstanceReports.ContentionIn(reports).ToList();
        var waiters = locks.Sum(contention => contention.Waiters);
        var mostContested = locks
            .GroupBy(contention => contention.Lock)
            .MaxBy(queues => queues.Sum(contention => contention.LongestQueue));

        _peak.Record(locks.Sum(contention => contention.Peak), mostContested?.Key);
        Figures = $"waiters {WithPeak(waiters, _peak.Value)}";
        if (_peak.Name is { } name)
        {
            Figures += $" for {Shorten(name)}";
        }

        Problem = waiters >= ManyWaiters ? "Many waiters" : null;
    }

    /// <summary>Keeps the end of a long name, which usually identifies the resource. The dashboard would cut it off.</summary>
    private static string Shorten(string name)
    {
        if (name.Length <= MaxNameLength)
        {
            return name;
        }

        var afterHashTag = name.LastIndexOf('}', name.Length - 2) + 1;
        return $"…{name[Math.Max(afterHashTag, name.Length - MaxNameLength)..]}";
    }
}
