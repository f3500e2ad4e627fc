using AspireRedis.Coordination.Connection;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules that apply only to a Redis Cluster.</summary>
internal static class ClusterRules
{
    private const int MinPrimaries = 3;
    private const int MaxNodeTimeout = 2000;

    public static IReadOnlyList<Rule> All { get; } =
    [
        new(
            "slots",
            Severity.Error,
            "Keys in these slots can be neither read nor written.",
            "start the nodes that served them, or assign the slots with redis-cli --cluster fix HOST:PORT",
            FindSlotsWithoutPrimary),
        new(
            "full-coverage",
            Severity.Warning,
            "While one shard has no primary, all other shards reject requests too.",
            "CONFIG SET cluster-require-full-coverage no",
            Rule.Servers(
                s => s.Setting("cluster-require-full-coverage") == "yes",
                _ => "cluster-require-full-coverage is yes")),
        new(
            "stale-candidate",
            Severity.Error,
            "A replica can be promoted however old its data is, and so can a former primary that has not caught up.",
            "CONFIG SET cluster-replica-validity-factor 10",
            Rule.Setting("cluster-replica-validity-factor", factor => factor == 0)),
        new(
            "node-timeout",
            Severity.Warning,
            "Durable writes can fail for more than 5 s after a replica is lost. A replica that has lost an election "
            + "also pauses for up to four node timeouts, so a second failover can promote one with less data.",
            "CONFIG SET cluster-node-timeout 2000",
            Rule.Setting("cluster-node-timeout", milliseconds => milliseconds > MaxNodeTimeout)),
        new(
            "shard-without-replica",
            Severity.Error,
            "The shop rejects orders in this shard, because no replica can acknowledge them. "
            + "If the primary fails, the shard is unavailable.",
            "start another node and run CLUSTER REPLICATE PRIMARY-ID on it",
            FindShardsWithoutReplica),
        new(
            "few-primaries",
            Severity.Error,
            "A failover needs a majority of the primaries. "
            + "With fewer than three primaries, the loss of one makes a failover impossible.",
            "add primaries with redis-cli --cluster add-node, "
            + "then run --cluster rebalance --cluster-use-empty-masters",
            FindTooFewPrimaries),
    ];

    private static IEnumerable<Fault> FindSlotsWithoutPrimary(Deployment deployment)
    {
        var count = KeySlot.Count - deployment.Cluster?.ServedSlots;
        if (count > 0)
        {
            yield return new Fault("the cluster", $"{count} slots have no primary");
        }
    }

    private static IEnumerable<Fault> FindShardsWithoutReplica(Deployment deployment)
    {
        var nodes = deployment.Cluster!.Nodes;
        foreach (var primary in nodes.Where(n => n is { IsPrimary: true, IsFailed: false, Slots.Count: > 0 }))
        {
            // Some vendors do not list their replicas as nodes.
            var hasHiddenReplica = deployment.Primaries.Any(
                s => s.IsManaged && s.Address == primary.Name && s.Measure("connected_slaves") > 0);
            if (!hasHiddenReplica && !nodes.Any(n => n.PrimaryId == primary.Id && !n.IsFailed))
            {
                yield return new Fault(primary.Name, "it has no replica");
            }
        }
    }

    private static IEnumerable<Fault> FindTooFewPrimaries(Deployment deployment)
    {
        // Managed services fail over without a vote among the primaries, so this rule does not apply to them.
        var count = deployment.Cluster?.Nodes.Count(n => n is { IsPrimary: true, Slots.Count: > 0 });
        if (count < MinPrimaries && !deployment.IsManaged)
        {
            yield return new Fault("the cluster", $"primaries with slots: {count}");
        }
    }
}
