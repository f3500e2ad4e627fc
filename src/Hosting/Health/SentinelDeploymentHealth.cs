using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks a Sentinel deployment, which is healthy if all replicas are in sync and every Sentinel can start a failover.</summary>
internal sealed class SentinelDeploymentHealth(RedisSentinelResource redis) : DeploymentHealth(redis)
{
    private RedisNode? _primary;
    private int _failovers;

    public override DeploymentStatus Describe(IReadOnlyDictionary<RedisNode, RedisNodeReport?> reports, ILogger logger)
    {
        var options = redis.Options;
        var primary = redis.Probe.PrimaryOf(reports);
        var report = primary is null ? null : reports[primary];
        if (primary is null && redis.Regions is { } regions && reports.Values.Any(r => r is { IsIdle: true }))
        {
            return DescribeStandby(regions, reports);
        }
        redis.InSync = report?.Server?.InSync ?? [];
        var answers = report is { IsPrimary: true };
        if (answers && primary != _primary)
        {
            if (_primary is not null)
            {
                _failovers++;
                logger.LogInformation("Failover: {Primary} replaced {Former} as the primary (configuration epoch {Epoch}).",
                    NameOf(primary), NameOf(_primary), reports.Values.Max(r => r?.ConfigEpoch));
            }
            _primary = primary;
        }
        var ready = reports.Values.Count(r => r is { Sentinel: { Obstacle: null } });
        return new(
        [
            ShownProperty.Highlighted(ShownProperty.Primary, "Primary", answers ? NameOf(primary)
            : $"none ({NameOf(primary)} does not respond)"),
            ShownProperty.Highlighted("redis.replicas_in_sync", "Replicas in sync", answers
                ? $"{report!.ReplicasInSync} of {options.Replicas}" : "unknown"),
            ShownProperty.Highlighted(
                "redis.sentinels_usable", "Sentinels ready for a failover",
                $"{ready} of {options.Sentinels}, quorum {options.EffectiveQuorum}"),
            ShownProperty.Highlighted("redis.failovers", "Failovers seen", _failovers),
            new ResourcePropertySnapshot("redis.service", options.ServiceName),
            new ResourcePropertySnapshot("redis.down_after_ms", (long)options.DownAfter.TotalMilliseconds),
        ],
        // The dashboard shows URLs by default, but not the resource types, which contain the roles.
        answers ? [NodeUrl.Of(Deployment, primary!, $"{NameOf(primary)} is the primary")] : [],
        answers ? null : "No primary");
    }

    /// <summary>Describes a standby region. No Sentinel monitors it, and one of its servers replicates from the active region.</summary>
    private DeploymentStatus DescribeStandby(RedisRegionsResource regions, IReadOnlyDictionary<RedisNode, RedisNodeReport?> reports)
    {
        var active = regions.Other(redis);
        var head = redis.Topology.Servers.FirstOrDefault(
            n => reports[n] is { Primary: { } followed } && redis.Topology.NodeAt(followed) is null);
        var report = head is null ? null : reports[head];
        var isLinked = report is { LinkUp: true };
        return new(
        [
            ShownProperty.Highlighted(ShownProperty.Primary, "Primary", $"none, standby of {regions.RegionOf(active)}"),
            ShownProperty.Highlighted(
                "redis.head", "Main replica", head is null ? "none" : $"{NameOf(head)}, {(isLinked ? "connected" : "disconnected")}"),
            ShownProperty.Lag(head, active.InSync),
            new ResourcePropertySnapshot("redis.service", redis.Options.ServiceName),
        ],
        head is null ? [] : [NodeUrl.Of(Deployment, head, $"{NameOf(head)} replicates from {regions.RegionOf(active)}")],
        head is null ? "No replication" : null);
    }

    private string NameOf(RedisNode? node) => node is null ? "unknown" : Deployment.ResourceOf(node).Name;
}
