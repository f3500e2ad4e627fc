using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks a cluster. A cluster is complete if every slot has a primary, all nodes agree, and every replica is in sync.</summary>
internal sealed class ClusterHealth(RedisClusterResource cluster) : DeploymentHealth(cluster)
{
    private readonly HashSet<string> _shownShards = [];

    public override DeploymentStatus Describe(NodeReports reports)
    {
        var primaries = PrimariesIn(reports);
        var servedSlots = CountSlots(primaries, reports);
        var status = new DeploymentStatus(servedSlots == 0 ? "No primary" : null);
        status.Show("redis.slots", "Slots with a primary", $"{servedSlots} of {RedisClusterTopology.SlotCount}");
        foreach (var primary in primaries)
        {
            var shard = RedisClusterTopology.ShardOf(primary);
            var slots = DashboardProperty.Text(reports[primary]!.Slots!);
            if (slots.Length == 0)
            {
                // Aspire keeps the last value of a property, so a shard that has lost its slots needs an update.
                if (_shownShards.Contains(shard))
                {
                    status.Show($"redis.{shard}", shard, "no slots");
                }

                continue;
            }

            _shownShards.Add(shard);
            status.Show($"redis.{shard}", shard, $"{cluster.GetResourceName(primary)}, {slots}");

            // The dashboard shows URLs by default, but not these properties.
            var url = NodeUrl.Of(cluster, primary, $"{cluster.GetResourceName(primary)}: {slots}");
            status.Urls.Add(url with { Name = shard });
        }

        var inSync = reports.Values.Count(r => r is { LinkUp: true });
        var replicas = cluster.Shards * cluster.Options.ReplicasPerPrimary;
        status.Show("redis.replicas_in_sync", "Replicas in sync", $"{inSync} of {replicas}");
        return status;
    }

    protected override bool AcceptsDurableWrites(NodeReports reports)
    {
        var minReplicas = Math.Min(1, cluster.Options.ReplicasPerPrimary);
        var usable = PrimariesIn(reports)
            .Where(primary => reports[primary]!.IsClusterOk && reports[primary]!.ReplicasInSync >= minReplicas);
        return CountSlots(usable, reports) == RedisClusterTopology.SlotCount;
    }

    private static int CountSlots(IEnumerable<RedisNode> primaries, NodeReports reports)
        => primaries.SelectMany(primary => reports[primary]!.Slots!).Sum(range => range.Count);

    private List<RedisNode> PrimariesIn(NodeReports reports)
    {
        var shards = cluster.Layout.Nodes.Select(RedisClusterTopology.ShardOf).Distinct();
        return [.. shards.Select(shard => RedisClusterControl.PrimaryOf(shard, reports)).OfType<RedisNode>()];
    }
}
