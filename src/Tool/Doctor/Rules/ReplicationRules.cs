using AspireRedis.Coordination;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about replicas.</summary>
internal static class ReplicationRules
{
    private const long MinBacklog = 16 * Size.Megabyte;
    private const long MinReplicaBuffer = 256 * Size.Megabyte;

    public static IReadOnlyList<Rule> All { get; } =
    [
        new(
            "not-reached",
            Severity.Error,
            "Other nodes list this node as a part of the deployment, "
            + "but it cannot serve requests or take part in a failover.",
            "start it, or remove it with SENTINEL RESET SERVICE on one Sentinel after another, "
            + "or with CLUSTER FORGET on each node",
            deployment => deployment.Unreachable.Select(s => new Fault(s.Node, "it does not respond"))),
        new(
            "no-replica",
            Severity.Error,
            "The shop confirms an order only when a replica has it. "
            + "Without a replica, no other server takes over if the primary is lost.",
            "start another server with replicaof HOST PORT",
            FindPrimariesWithoutReplica),
        new(
            "replica-behind",
            Severity.Error,
            "The replica lacks recent writes. "
            + "They are lost if it is promoted, and writes that need its acknowledgement wait.",
            "check the replica's log and its network connection to the primary. A full synchronization takes time",
            Rule.Shared(ServerRule.Replication)),
        new(
            "no-candidate",
            Severity.Error,
            "Sentinels do not promote replicas with priority 0, so no other server takes over if the primary is lost.",
            "CONFIG SET replica-priority 100 on at least one replica",
            FindReplicasThatCannotBePromoted),
        new(
            "min-replicas",
            Severity.Warning,
            "The loss of one replica stops all writes, including those of leases. "
            + "Orders do not need the setting, because they use WAIT.",
            "CONFIG SET min-replicas-to-write 0",
            Rule.Servers(
                NeedsAllReplicas,
                s => $"min-replicas-to-write is {s.Setting("min-replicas-to-write")}, "
                    + $"and {s.Measure("connected_slaves")} replicas are connected")),
        new(
            "small-backlog",
            Severity.Warning,
            "If a replica is disconnected for a few seconds, it needs a full synchronization, "
            + "and is unavailable in the meantime.",
            "CONFIG SET repl-backlog-size 64mb",
            OnlyWithReplicas(Rule.Setting("repl-backlog-size", bytes => bytes < MinBacklog))),
        new(
            "slow-copy",
            Severity.Warning,
            "Each full synchronization of a replica starts after this delay. "
            + "Orders that need the replica also wait for this time.",
            "CONFIG SET repl-diskless-sync-delay 0",
            OnlyWithReplicas(Rule.Setting("repl-diskless-sync-delay", seconds => seconds > 1))),
        new(
            "replica-buffer",
            Severity.Warning,
            "The primary disconnects a replica that exceeds this buffer during a full synchronization, "
            + "which then starts again.",
            "CONFIG SET client-output-buffer-limit \"replica 256mb 64mb 60\"",
            OnlyWithReplicas(Rule.Servers(
                s => s.BufferLimit("slave", "replica") is > 0 and < MinReplicaBuffer,
                s => $"the output buffer limit for replicas is {Size.Of(s.BufferLimit("slave", "replica"))}"))),
    ];

    private static IEnumerable<Fault> FindPrimariesWithoutReplica(Deployment deployment)
    {
        foreach (var primary in deployment.Primaries)
        {
            var isAlone = primary.IsManaged ? primary.Measure("connected_slaves") == 0 : !deployment.Replicas.Any();
            if (isAlone && deployment.Cluster is null)
            {
                yield return new Fault(primary.Address, "it has no replica");
            }
        }
    }

    private static IEnumerable<Fault> FindReplicasThatCannotBePromoted(Deployment deployment)
    {
        if (deployment.Cluster is not null || deployment.Replicas.Any(s => s.Measure("slave_priority") != 0))
        {
            return [];
        }

        return deployment.Replicas.Select(s => new Fault(s.Address, "replica-priority is 0"));
    }

    private static bool NeedsAllReplicas(Server server)
    {
        var required = server.Number("min-replicas-to-write");
        return server.IsPrimary && required > 0 && required >= server.Measure("connected_slaves");
    }

    private static FaultSearch OnlyWithReplicas(FaultSearch search)
        => deployment => deployment.Replicas.Any() ? search(deployment) : [];
}
