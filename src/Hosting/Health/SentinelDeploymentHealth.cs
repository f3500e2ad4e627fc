using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks a Sentinel deployment, which is complete if all replicas are in sync and every Sentinel can start a failover.</summary>
internal sealed class SentinelDeploymentHealth(RedisSentinelResource redis) : DeploymentHealth(redis)
{
    public override DeploymentStatus Describe(NodeReports reports)
    {
        var primary = redis.Probe.PrimaryOf(reports);
        if (primary is null && redis.Regions is { } regions && reports.Values.Any(r => r is { IsIdle: true }))
        {
            return DescribeStandby(regions, reports);
        }

        var options = redis.Options;
        var report = primary is null ? null : reports[primary];
        DeploymentStatus status;
        if (report is { IsPrimary: true })
        {
            status = new(outage: null);
            status.Show(DashboardProperty.Primary, "Primary", GetName(primary));
            status.Show("redis.replicas_in_sync", "Replicas in sync", $"{report.ReplicasInSync} of {options.Replicas}");

            // The dashboard shows URLs by default, but not the resource types, which contain the roles.
            status.Urls.Add(NodeUrl.Of(redis, primary!, $"{GetName(primary)} is the primary"));
        }
        else
        {
            status = new("No primary");
            status.Show(DashboardProperty.Primary, "Primary", $"none ({GetName(primary)} does not respond)");
            status.Show("redis.replicas_in_sync", "Replicas in sync", "unknown");
        }

        if (options.Sentinels == 0)
        {
            return status;
        }

        var ready = reports.Values.Count(r => r?.Sentinel is { Obstacle: null });
        status.Show(
            "redis.sentinels_usable",
            "Sentinels ready for a failover",
            $"{ready} of {options.Sentinels}, quorum {options.Quorum}");
        return status;
    }

    protected override bool AcceptsDurableWrites(NodeReports reports)
    {
        if (redis.Probe.PrimaryOf(reports) is not { } primary || reports[primary] is not { IsPrimary: true } report)
        {
            return false;
        }

        // A write waits for a lost server until a majority of the Sentinels reports it as down.
        var options = redis.Options;
        var lost = redis.Topology.Servers.Where(server => reports[server] is null).ToList();
        var informed = reports.Values.Count(r => r?.Sentinel is { } view && lost.TrueForAll(server => IsDown(server, view)));
        var hasSentinels = options.Sentinels == 0 || informed >= options.Quorum;
        var hasReplica = options.Replicas == 0 || report.ReplicasInSync > 0;
        return hasSentinels && hasReplica;
    }

    private static bool IsDown(RedisNode server, SentinelView view)
        => view.Replicas.Any(replica => replica.State == ReplicaState.Down && replica.Node.Equals(server.Address.EndPoint));

    /// <summary>Describes a standby region. No Sentinel monitors it, and one of its servers replicates from the active region.</summary>
    private DeploymentStatus DescribeStandby(RedisRegionsResource regions, NodeReports reports)
    {
        var active = regions.Other(redis);
        var activeRegion = regions.RegionOf(active);
        var head = redis.Topology.Servers.FirstOrDefault(
            node => reports[node]?.Primary is { } source && redis.Topology.NodeAt(source) is null);

        var status = new DeploymentStatus(head is null ? "No replication" : null);
        status.Show(DashboardProperty.Primary, "Primary", $"none, standby of {activeRegion}");
        if (head is null)
        {
            status.Show("redis.head", "Main replica", "none");
        }
        else
        {
            var link = reports[head]!.LinkUp ? "connected" : "disconnected";
            status.Show("redis.head", "Main replica", $"{GetName(head)}, {link}");
            status.Urls.Add(NodeUrl.Of(redis, head, $"{GetName(head)} replicates from {activeRegion}"));
        }

        status.Properties.Add(DashboardProperty.Lag(head, active.InSync));
        return status;
    }

    private string GetName(RedisNode? node) => node is null ? "unknown" : redis.GetResourceName(node);
}
