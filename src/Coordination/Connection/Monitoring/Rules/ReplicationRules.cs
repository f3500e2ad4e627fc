using static AspireRedis.Coordination.ServerRule;

namespace AspireRedis.Coordination;

/// <summary>Rules about replicas, for all kinds of deployments.</summary>
internal static class ReplicationRules
{
    private static readonly TimeSpan s_maxLag = TimeSpan.FromSeconds(10);

    public static IReadOnlyList<ServerRule> All { get; } =
    [
        new(
            "not-reached",
            "The node cannot take part in a failover. Start it, or remove it with SENTINEL RESET or CLUSTER FORGET.",
            facts => facts.Unreachable.Select(node => new ServerProblem(node, "does not respond"))),
        new(
            "no-replica",
            "Durable writes fail, and no other server can take over. Start a replica.",
            When(facts => facts.FailsOver, FindPrimariesWithoutReplica)),
        new(
            "replica-behind",
            "Durable writes can wait or fail. Check the replica's log and its connection to the primary.",
            FindReplicasBehind),
        new(
            "min-replicas",
            "The loss of one replica stops all writes. Set min-replicas-to-write to 0; durable writes do not need it.",
            Servers(NeedsAllReplicas, s => $"has min-replicas-to-write {s.Settings["min-replicas-to-write"]}")),
    ];

    private static IEnumerable<ServerProblem> FindPrimariesWithoutReplica(DeploymentFacts facts)
    {
        foreach (var primary in facts.Servers.Where(s => s.Replication.IsPrimary && s.ConnectedReplicas == 0))
        {
            var isEmptyShard = facts.Cluster?.Nodes.Any(node => node.Name == primary.Node && node.Slots.Count == 0);
            if (isEmptyShard != true)
            {
                yield return new(primary.Node, "has no replica");
            }
        }
    }

    private static IEnumerable<ServerProblem> FindReplicasBehind(DeploymentFacts facts)
    {
        foreach (var server in facts.Servers)
        {
            var replication = server.Replication;
            if (!replication.IsLinked)
            {
                yield return new(server.Node, $"is not in sync with its primary {replication.Primary}");
            }

            var expected = server.MostReplicas;
            if (replication.InSync.Count < expected)
            {
                yield return new(server.Node, $"has {replication.InSync.Count} of {expected} replicas");
            }

            if (replication.Lag > s_maxLag)
            {
                yield return new(
                    server.Node,
                    $"has a replica that has not acknowledged any data for {replication.Lag.TotalSeconds:0} s "
                    + $"and is {replication.LagBytes} bytes behind");
            }
        }
    }

    private static bool NeedsAllReplicas(ServerReading server)
    {
        var required = server.Settings.FindNumber("min-replicas-to-write");
        return server.Replication.IsPrimary && required > 0 && required >= server.ConnectedReplicas;
    }
}
