using System.Diagnostics;
using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>One Sentinel's report about the primary.</summary>
/// <param name="Id">The Sentinel's ID. An address cannot identify a Sentinel, because it can have several.</param>
/// <param name="Primary">The address of the primary. During a failover, this is already the promoted replica.</param>
/// <param name="Epoch">The configuration epoch. The report with the highest epoch is the newest.</param>
/// <param name="Flags">
/// <c>master</c>, followed by any problems, such as <c>s_down</c>, <c>o_down</c> or <c>failover_in_progress</c>.
/// </param>
/// <param name="Quorum">The number of Sentinels that must consider the primary down before a failover starts.</param>
/// <param name="Replicas">The replicas that the Sentinel does not consider down.</param>
/// <param name="Others">All other Sentinels that this one knows, including any that it considers down.</param>
/// <param name="At">The time of the report, in <see cref="System.Diagnostics.Stopwatch"/> ticks.</param>
internal sealed record SentinelView(string Id, EndPoint Primary, long Epoch, string Flags, int Quorum,
    IReadOnlyList<SentinelReplicaView> Replicas, IReadOnlyList<(string Id, EndPoint Node)> Others, long At)
{
    /// <summary>Parses a Sentinel's replies. Returns null if the Sentinel monitors no primary.</summary>
    /// <exception cref="IOException">A reply lacks a field.</exception>
    public static SentinelView? Of(string id, EndPoint? primary, KeyValuePair<string, string>[] master,
        KeyValuePair<string, string>[][] replicas, KeyValuePair<string, string>[][] others)
    {
        if (primary is null)
        {
            return null;
        }
        var fields = new NodeFields(master);
        return new SentinelView(id, primary, fields.Number("config-epoch"), fields["flags"], (int)fields.Number("quorum"),
            Up(replicas), Known(others), Stopwatch.GetTimestamp());
    }

    private static List<SentinelReplicaView> Up(KeyValuePair<string, string>[][] replicas)
    {
        var up = new List<SentinelReplicaView>();
        foreach (var fields in replicas.Select(r => new NodeFields(r)))
        {
            if (fields["flags"].Split(',').Any(f => f is "s_down" or "o_down" or "disconnected"))
            {
                continue;
            }
            // A former primary may be available again but not demoted yet. It does not replicate, so it cannot acknowledge writes.
            var isReplica = fields.Find("role-reported") == "slave";
            var isLinked = fields.Find("master-link-status") == "ok";
            up.Add(new(fields["name"], isReplica && isLinked, isReplica && !isLinked,
                Stopwatch.GetTimestamp() - ((fields.FindNumber("info-refresh") ?? 0) * Stopwatch.Frequency / 1000),
                fields.FindNumber("slave-priority") == 0));
        }
        return up;
    }

    private static List<(string Id, EndPoint Node)> Known(KeyValuePair<string, string>[][] sentinels)
        => [.. sentinels.Select(s => new NodeFields(s)).Select(f => (f["runid"], Node: NodeAddress.Parse(f["ip"], f["port"])))
            .Where(s => s.Node is not null).Select(s => (s.Item1, s.Node!))];
}

/// <summary>One Sentinel's report about a replica.</summary>
/// <param name="Name">The address of the replica.</param>
/// <param name="IsInSync">true if the replica is connected to its primary.</param>
/// <param name="IsOutOfSync">
/// true if the replica is not connected to its primary. Both values are false if the node is not a replica.
/// </param>
/// <param name="AskedAt">
/// The time at which the Sentinel last queried the replica. It does so every 10 seconds, or every second while the replica is not
/// connected to its primary.
/// </param>
/// <param name="IsExcluded">
/// true if the replica has <c>replica-priority 0</c>, for example because it is about to be restarted. It is then never promoted.
/// </param>
internal readonly record struct SentinelReplicaView(string Name, bool IsInSync, bool IsOutOfSync, long AskedAt, bool IsExcluded = false);
