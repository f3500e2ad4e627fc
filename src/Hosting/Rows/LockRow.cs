using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Hosting.Rows;

/// <summary>Shows the waiters in all services, and the lock with the longest queue.</summary>
internal sealed class LockRow(string redis) : StatusRow($"{redis}-locks", "Lock contention", "LockClosed", "locks")
{
    private const int ManyWaiters = 10;

    private readonly RecentPeak _peak = new(PeakPeriod);

    public void Update(IEnumerable<InstanceReport> reports)
    {
        var oldest = DateTimeOffset.UtcNow - InstanceReports.MaxAge;
        var locks = reports
            .Where(report => report.IsRunning && report.At > oldest)
            .SelectMany(report => report.Locks ?? [])
            .ToList();
        var waiters = locks.Sum(contention => contention.Waiters);
        var mostContested = locks
            .GroupBy(contention => contention.Lock)
            .MaxBy(queues => queues.Sum(contention => contention.LongestQueue));

        var count = WithPeak(waiters, _peak, mostContested?.Key);
        Figures = _peak.Name is null ? $"waiters {count}" : $"waiters {count}, most for {_peak.Name}";
        Problem = waiters >= ManyWaiters ? "Many waiters" : null;
    }
}
