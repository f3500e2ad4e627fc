using System.Globalization;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about replicas.</summary>
internal static class ReplicationRules
{
    private const long LeastBacklog = 16 * Size.Megabyte;
    private const long LeastReplicaBuffer = 256 * Size.Megabyte;
    private const int MostSilence = 3;

    public static IReadOnlyList<Rule> All { get; } =
    [
        new("not-reached", Severity.Error,
            "Other nodes list this node as a part of the deployment, but it cannot serve requests or take part in a failover.",
            "start it, or remove it with SENTINEL RESET SERVICE on one Sentinel after another, or with CLUSTER FORGET on each node",
            d => d.Silent.Select(s => new Fault(s.Node, "it does not respond"))),
        new("no-replica", Severity.Error,
            "The shop confirms an order only when a replica has it. Without a replica, no other server takes over if the primary is lost.",
            "start another server with replicaof HOST PORT",
            d => d.Primaries.Where(s => d.Cluster is null && (s.IsManaged ? s.Measure("connected_slaves") == 0 : !d.Replicas.Any()))
                .Select(s => new Fault(s.Address, "it has no replica"))),
        new("replica-behind", Severity.Error,
            "The replica lacks recent writes. They are lost if it is promoted, and writes that need its acknowledgement wait.",
            "check the replica's log and its network connection to the primary. A full synchronization takes time",
            d => d.Replicas.Where(s => s.Info.Find("master_link_status") != "up")
                .Select(s => new Fault(s.Address, "it is disconnected from its primary, or its first synchronization is still running"))
                .Concat(d.Replicas.Where(s => s.Measure("master_last_io_seconds_ago") > (MostSilence * 4)).Select(s => new Fault(s.Address,
                    string.Create(CultureInfo.InvariantCulture, $"it received nothing for {s.Measure("master_last_io_seconds_ago")} s"))))),
        new("no-candidate", Severity.Error,
            "Sentinels do not promote replicas with priority 0, so no other server takes over if the primary is lost.",
            "CONFIG SET replica-priority 100 on at least one replica",
            d => d.Cluster is null && d.Replicas.Any() && d.Replicas.All(s => s.Measure("slave_priority") == 0)
                ? d.Replicas.Select(s => new Fault(s.Address, "replica-priority is 0")) : []),
        new("min-replicas", Severity.Warning,
            "The loss of one replica stops all writes, including those of leases. Orders do not need the setting, because they use WAIT.",
            "CONFIG SET min-replicas-to-write 0",
            d => d.Primaries.Where(s => s.Number("min-replicas-to-write") is > 0 and var least && least >= s.Measure("connected_slaves"))
                .Select(s => new Fault(s.Address,
                    $"min-replicas-to-write is {s.Settings["min-replicas-to-write"]}, and {s.Info["connected_slaves"]} replicas are connected"))),
        new("small-backlog", Severity.Warning,
            "If a replica is disconnected for a few seconds, it needs a full synchronization, and is unavailable in the meantime.",
            "CONFIG SET repl-backlog-size 64mb",
            d => WithReplicas(d).Where(s => s.Number("repl-backlog-size") < LeastBacklog)
                .Select(s => new Fault(s.Address, $"repl-backlog-size is {Size.Of(s.Number("repl-backlog-size")!.Value)}"))),
        new("slow-copy", Severity.Warning,
            "Each full synchronization of a replica starts after this delay. Orders that need the replica also wait for this time.",
            "CONFIG SET repl-diskless-sync-delay 0",
            d => WithReplicas(d).Where(s => s.Number("repl-diskless-sync-delay") > 1)
                .Select(s => new Fault(s.Address, $"repl-diskless-sync-delay is {s.Settings["repl-diskless-sync-delay"]} s"))),
        new("replica-buffer", Severity.Warning,
            "The primary disconnects a replica that exceeds this buffer during a full synchronization, which then starts again.",
            "CONFIG SET client-output-buffer-limit \"replica 256mb 64mb 60\"",
            d => WithReplicas(d).Where(s => ServerRules.BufferLimit(s, "slave", "replica") is > 0 and < LeastReplicaBuffer)
                .Select(s => new Fault(s.Address,
                    $"the output buffer limit for replicas is {Size.Of(ServerRules.BufferLimit(s, "slave", "replica")!.Value)}"))),
    ];

    private static IEnumerable<Server> WithReplicas(Deployment deployment) => deployment.Replicas.Any() ? deployment.Servers : [];
}
