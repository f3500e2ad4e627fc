using System.Globalization;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about Redis Cluster.</summary>
internal static class ClusterRules
{
    private const int LeastPrimaries = 3;

    public static IReadOnlyList<Rule> All { get; } =
    [
        new("slots", Severity.Error,
            "Keys in these slots can be neither read nor written.",
            "start the nodes that served them, or assign the slots with redis-cli --cluster fix HOST:PORT",
            d => d.Cluster is { } cluster && KeySlot.Count - cluster.ServedSlots is > 0 and var missing
                ? [new Fault("the cluster", string.Create(CultureInfo.InvariantCulture, $"{missing} slots have no primary"))] : []),
        new("full-coverage", Severity.Warning,
            "While one shard has no primary, all other shards reject requests too.",
            "CONFIG SET cluster-require-full-coverage no",
            d => d.Servers.Where(s => d.Cluster is not null && s.Settings.GetValueOrDefault("cluster-require-full-coverage") == "yes")
                .Select(s => new Fault(s.Address, "cluster-require-full-coverage is yes"))),
        new("shard-without-replica", Severity.Error,
            "The shop rejects orders in this shard, because no replica can acknowledge them. If the primary fails, the shard is unavailable.",
            "start another node and run CLUSTER REPLICATE PRIMARY-ID on it",
            // Some vendors do not list their replicas as nodes.
            d => (d.Cluster?.Nodes ?? []).Where(n => n is { IsPrimary: true, IsFailed: false, Slots.Count: > 0 }
                && !d.Primaries.Any(s => s.IsManaged && s.Address == n.Name && s.Measure("connected_slaves") > 0)
                && !d.Cluster!.Nodes.Any(r => r.PrimaryId == n.Id && !r.IsFailed)).Select(n => new Fault(n.Name, "it has no replica"))),
        new("few-primaries", Severity.Error,
            "A failover needs a majority of the primaries. With fewer than three primaries, the loss of one makes a failover impossible.",
            "add primaries with redis-cli --cluster add-node, then run --cluster rebalance --cluster-use-empty-masters",
            // Managed services fail over without a vote among the primaries, so this rule does not apply to them.
            d => !d.IsManaged && d.Cluster?.Nodes.Count(n => n is { IsPrimary: true, Slots.Count: > 0 }) is < LeastPrimaries and var count
                ? [new Fault("the cluster", string.Create(CultureInfo.InvariantCulture, $"primaries with slots: {count}"))] : []),
    ];
}
