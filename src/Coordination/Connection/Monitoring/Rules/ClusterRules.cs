using AspireRedis.Coordination.Connection;
using static AspireRedis.Coordination.ServerRule;

namespace AspireRedis.Coordination;

/// <summary>Rules that apply only to a Redis Cluster.</summary>
internal static class ClusterRules
{
    private const int MinPrimaries = 3;
    private const int MaxNodeTimeout = 2000;

    public static IReadOnlyList<ServerRule> All { get; } =
    [
        new(
            "slots",
            "The keys in these slots are unavailable. Start the nodes that served them, or run redis-cli --cluster fix.",
            FindSlotsWithoutPrimary),
        new(
            "few-primaries",
            "A failover needs a majority of the primaries. Run at least three.",
            FindTooFewPrimaries),
        new(
            "full-coverage",
            "While one shard has no primary, all others reject requests too. Set cluster-require-full-coverage to no.",
            When(IsCluster, Servers(
                s => s.Settings.Find("cluster-require-full-coverage") == "yes",
                _ => "has cluster-require-full-coverage yes"))),
        new(
            "stale-candidate",
            "The cluster can promote a replica however old its data is. Set cluster-replica-validity-factor to 10.",
            When(IsCluster, Setting("cluster-replica-validity-factor", factor => factor == 0))),
        new(
            "node-timeout",
            "A replica that has lost an election pauses, so a second failover can promote one with less data. "
            + "Set cluster-node-timeout to 2000.",
            When(IsCluster, Setting("cluster-node-timeout", milliseconds => milliseconds > MaxNodeTimeout))),
    ];

    private static bool IsCluster(DeploymentFacts facts) => facts.Cluster is not null;

    private static IEnumerable<ServerProblem> FindSlotsWithoutPrimary(DeploymentFacts facts)
    {
        var count = KeySlot.Count - facts.Cluster?.ServedSlots;
        if (count > 0)
        {
            yield return new("The cluster", $"has {count} slots without a primary");
        }
    }

    private static IEnumerable<ServerProblem> FindTooFewPrimaries(DeploymentFacts facts)
    {
        // Managed services hide their settings, and fail over without a vote among the primaries.
        var mayBeManaged = facts.Servers.All(server => server.Settings.All.Count == 0);
        var count = facts.Cluster?.Nodes.Count(node => node is { IsPrimary: true, Slots.Count: > 0 });
        if (count < MinPrimaries && !mayBeManaged)
        {
            yield return new("The cluster", $"has {count} of {MinPrimaries} primaries");
        }
    }
}
