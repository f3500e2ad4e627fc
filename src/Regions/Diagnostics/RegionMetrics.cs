using System.Diagnostics.Metrics;
using AspireRedis.Coordination;

namespace AspireRedis.Regions;

internal static class RegionMetrics
{
    public const string PlannedTag = "redis.region.planned";

    public static readonly Gauge<long> Epoch = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.region.epoch", "1", "The epoch of the active region, as reported by the servers in this region.");

    public static readonly Gauge<long> Active = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.region.active", "1", "1 if this region accepts writes; otherwise, 0.");

    public static readonly Gauge<double> Lag = CoordinationDiagnostics.Meter.CreateGauge<double>(
        "redis.region.replication.lag", "s", "The standby's replication lag in time.");

    public static readonly Counter<long> Promotions = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.region.promotions", "{promotion}", "Planned and unplanned promotions performed by this process.");

    public static readonly Counter<long> AgentSuccesses = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.region.agent.successes", "{check}", "Checks in which an agent has done its job, or was ready to take over.");

    public static readonly Gauge<long> MissingWitnesses = CoordinationDiagnostics.Meter.CreateGauge<long>(
        "redis.region.witnesses.missing", "{witness}", "Witnesses that are unavailable to an agent, or cannot vote.");

    public static KeyValuePair<string, object?> Of(string region) => new("redis.region", region);

    public static void CountPromotion(string region, bool isPlanned) => Promotions.Add(1, Of(region), new(PlannedTag, isPlanned));
}
