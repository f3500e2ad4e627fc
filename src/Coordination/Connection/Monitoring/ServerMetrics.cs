using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

/// <summary>Metrics for primaries, replicas and Sentinels. OpenTelemetry defines some of the names.</summary>
internal static class ServerMetrics
{
    public static readonly Gauge<long> Sentinels = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.sentinels",
        "{sentinel}",
        "Sentinels that this process can reach.");

    public static readonly Gauge<long> Quorum = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.sentinel.quorum",
        unit: null,
        "1 if a Sentinel can start a failover (quorum, no TILT mode, a replica priority above 0); otherwise, 0.");

    public static readonly Gauge<long> Replicas = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.replicas",
        "{replica}",
        "Replicas that are connected to the primary and in sync.");

    public static readonly Gauge<double> Lag = CoordinationDiagnostics.Meter.CreateGauge<double>(
        "redis.replication.lag",
        "s",
        "Longest time since a connected replica last acknowledged data.");

    public static readonly Gauge<long> Available = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.primary.available",
        unit: null,
        "1 if the primary answered the last query of this process; otherwise, 0.");

    public static readonly Gauge<long> BackupAge = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.backup.age", "s", "Time since the last backup, according to the key redis:backup.");

    private static readonly Gauge<long> s_memory = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.memory.used", "By", "Memory used by the primary.");

    private static readonly Gauge<long> s_maxMemory = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.maxmemory", "By", "Memory limit of the primary. Without a limit, this is the memory of its machine.");

    private static readonly Counter<long> s_evicted = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.keys.evicted", "{key}", "Keys that the primary evicted while this process monitored it.");

    private static readonly Gauge<long> s_failing = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.persistence.failing",
        unit: null,
        "1 if the primary's last attempt to write this file failed (aof, aof_rewrite, rdb); otherwise, 0.");

    private static readonly Gauge<long> s_disk = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.disk.free",
        "By",
        "Free space on the data disk. Reported for a primary on this machine, or from the key redis:disk.");

    public static void Record(ServerReading reading, TagList tags)
    {
        s_memory.Record(reading.Memory, tags);
        if (reading.MaxMemory > 0)
        {
            s_maxMemory.Record(reading.MaxMemory, tags);
        }

        s_evicted.Add(reading.NewlyEvicted, tags);
        foreach (var file in ServerReading.Writes.Values)
        {
            var isFailing = reading.FailedWrites.Contains(file);
            s_failing.Record(isFailing ? 1 : 0, [.. tags, new("redis.persistence.file", file)]);
        }

        if (reading.FreeDisk is { } free)
        {
            s_disk.Record(free, tags);
        }

        Replicas.Record(reading.Replication.InSync.Count, tags);
        if (reading.Replication.InSync.Count > 0)
        {
            Lag.Record(reading.Replication.Lag.TotalSeconds, tags);
        }
    }
}
