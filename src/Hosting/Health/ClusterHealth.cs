using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks a cluster. A cluster is healthy if every slot has a primary, all nodes agree, and every replica is in sync.</summary>
internal sealed class ClusterHealth(RedisClusterResource cluster) : DeploymentHealth(cluster)
{
    private readonly Dictionary<string, RedisNode> _primaries = [];
    private int _failovers;

    public override DeploymentStatus Describe(NodeReports reports, ILogger logger)
    {
        var shards = ShardsWithSlots(reports);
        CountFailovers(shards, logger);

        var servedSlots = shards.Sum(shard => shard.Report.Slots!.Sum(range => range.Count));
        var status = new DeploymentStatus(servedSlots == 0 ? "No primary" : null);
        status.Show("redis.slots", "Slots with a primary", $"{servedSlots} of {RedisClusterTopology.SlotCount}");
        foreach (var (name, primary, report) in shards)
        {
            var slots = DashboardProperty.Text(report.Slots!);
            status.Show($"redis.{name}", name, $"{cluster.GetResourceName(primary)}, {slots}");

            // The dashboard shows URLs by default, but not these properties.
            var url = NodeUrl.Of(cluster, primary, $"{cluster.GetResourceName(primary)}: {slots}");
            status.Urls.Add(url with { Name = $"{RedisNodeEndpoint.Name}-{status.Urls.Count}" });
        }

        // Aspire keeps the last value of a property, so shards that have lost all their slots also need an update.
        foreach (var name in _primaries.Keys.Except(shards.Select(shard => shard.Name)))
        {
            if (RedisClusterControl.PrimaryOf(name, reports) is not null)
            {
                status.Show($"redis.{name}", name, "no slots");
            }
        }

        var inSync = reports.Values.Count(r => r is { LinkUp: true });
        var replicas = cluster.Shards * cluster.Options.ReplicasPerPrimary;
        status.Show("redis.replicas_in_sync", "Replicas in sync", $"{inSync} of {replicas}");
        status.Show("redis.failovers", "Failovers seen", _failovers);
        status.Properties.Add(new("redis.node_timeout_ms", (long)cluster.Options.NodeTimeout.TotalMilliseconds));
        return status;
    }

    // After a failover, the old primary can come back and still claim its slots. The node with the highest epoch is the current
    // primary.
    private static List<Shard> ShardsWithSlots(NodeReports reports)
        => reports
            .Where(r => r.Value is { IsPrimary: true, Slots.Count: > 0 })
            .Select(r => new Shard(RedisClusterTopology.ShardOf(r.Key), r.Key, r.Value!))
            .OrderBy(shard => shard.Name, StringComparer.Ordinal)
            .ThenByDescending(shard => shard.Report.ConfigEpoch)
            .DistinctBy(shard => shard.Name)
            .ToList();

    private void CountFailovers(List<Shard> shards, ILogger logger)
    {
        foreach (var (name, primary, report) in shards)
        {
            if (_primaries.TryGetValue(name, out var former) && former != primary)
            {
                _failovers++;
                logger.LogInformation(
                    "Failover: {Primary} replaced {Former} as the primary of slots {Slots} "
                    + "(configuration epoch {Epoch}).",
                    cluster.GetResourceName(primary),
                    cluster.GetResourceName(former),
                    DashboardProperty.Text(report.Slots!),
                    report.ConfigEpoch);
            }

            _primaries[name] = primary;
        }
    }

    private sealed record Shard(string Name, RedisNode Primary, RedisNodeReport Report);
}
