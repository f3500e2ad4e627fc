using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination.Connection;

/// <summary>Metrics for failovers, replication and Sentinels.</summary>
internal static class FailoverMetrics
{
    public static readonly Counter<long> Failovers = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.failovers",
        "{failover}",
        "Failovers and planned switchovers that this process followed.");

    public static readonly Histogram<double> Blackout = CoordinationDiagnostics.Duration(
        "redis.failover.blackout.duration",
        "Time from the first command that a failover delayed or caused to fail, to the first success afterwards.");

    public static readonly Gauge<double> Lag = CoordinationDiagnostics.Meter.CreateGauge<double>(
        "redis.replication.lag",
        "s",
        "Longest time since a connected replica last acknowledged data.");

    public static readonly Gauge<long> LagBytes = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.replication.lag.size",
        "By",
        "Amount of data that the slowest replica has not acknowledged yet.");

    public static readonly Gauge<long> Replicas = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.replicas",
        "{replica}",
        "Replicas that are connected to the primary and in sync.");

    public static readonly Gauge<long> Sentinels = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.sentinels",
        "{sentinel}",
        "Sentinels that this process can reach.");

    public static readonly Gauge<long> Quorum = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.sentinel.quorum",
        unit: null,
        "1 if a Sentinel can start a failover (quorum, no TILT mode, a replica priority above 0); otherwise, 0.");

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
