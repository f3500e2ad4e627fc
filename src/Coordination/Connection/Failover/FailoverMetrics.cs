using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination.Connection;

/// <summary>Metrics for failovers and planned switchovers.</summary>
internal static class FailoverMetrics
{
    public static readonly Counter<long> Failovers = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.failovers",
        "{failover}",
        "Failovers and planned switchovers that this process followed.");

    public static readonly Histogram<double> Blackout = CoordinationDiagnostics.Duration(
        "redis.failover.blackout.duration",
        "Time from the first command that a failover delayed or caused to fail, to the first success afterwards.");

    /// <summary>
    /// Sets the failover counter to 0. If its first value were 1, a rate query would miss the first failover.
    /// </summary>
    public static void Begin()
    {
        Failovers.Add(0, Planned(true));
        Failovers.Add(0, Planned(false));
    }

    public static KeyValuePair<string, object?> Planned(bool planned) => new("redis.failover.planned", planned);
}
