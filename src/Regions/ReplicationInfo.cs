using System.Net;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>
/// Describes the replication state of a server (<c>INFO replication</c>). Two replication IDs identify the server's history:
/// <see cref="SecondId"/> before <see cref="SecondOffset"/>, and <see cref="Id"/> from there on. Immutable.
/// </summary>
/// <param name="IsPrimary">Whether the server is a primary.</param>
/// <param name="Primary">The server that a replica replicates from; null for a primary.</param>
/// <param name="IsLinked">Whether a replica is connected to its primary and in sync; true for a primary.</param>
/// <param name="Id">The replication ID.</param>
/// <param name="SecondId">The previous replication ID.</param>
/// <param name="Offset">The offset of the last byte that the server has.</param>
/// <param name="SecondOffset">The offset at which the history of <paramref name="SecondId"/> ends; negative if there is none.</param>
/// <param name="Replicas">The connected replicas.</param>
/// <param name="SilentFor">The time since a replica last received data from its primary; null if unknown.</param>
internal sealed record ReplicationInfo(bool IsPrimary, EndPoint? Primary, bool IsLinked, string Id, string SecondId, long Offset,
    long SecondOffset, IReadOnlyList<ReplicaInfo> Replicas, TimeSpan? SilentFor)
{
    /// <exception cref="IOException">A field is missing or invalid.</exception>
    public static ReplicationInfo Parse(string text)
    {
        var info = NodeFields.OfInfo(text);
        var isPrimary = info["role"] == "master";
        return new ReplicationInfo(
            isPrimary,
            isPrimary ? null : NodeAddress.Parse(info["master_host"], info["master_port"]),
            isPrimary || info["master_link_status"] == "up",
            info["master_replid"], info["master_replid2"],
            // slave_repl_offset is the replica's own offset. Until the replica has caught up, its master_repl_offset is the offset of its
            // backlog.
            info.FindNumber("slave_repl_offset") ?? info.FindNumber("master_repl_offset") ?? 0,
            info.FindNumber("second_repl_offset") ?? -1,
            [.. info.Replicas.Select(r => new ReplicaInfo(
                NodeAddress.Parse(r["ip"], r["port"]), r["state"] == "online", r.Number("offset")))],
            // If the connection is down, Redis reports how long it has been down, but not when the last data arrived.
            info.FindSeconds("master_link_down_since_seconds") ?? info.FindSeconds("master_last_io_seconds_ago"));
    }

    /// <summary>
    /// Returns the first offset at which the histories of two servers may differ, and the replication ID of their common history. Returns
    /// null if they have no known history in common.
    /// </summary>
    public static (string Id, long Offset)? Common(ReplicationInfo one, ReplicationInfo other)
    {
        (string Id, long Offset)? best = null;
        foreach (var (id, limit) in one.History())
        {
            foreach (var (same, otherLimit) in other.History())
            {
                var common = Math.Min(limit, otherLimit);
                if (id == same && (best is null || common > best.Value.Offset))
                {
                    best = (id, common);
                }
            }
        }
        return best;
    }

    private IEnumerable<(string Id, long Limit)> History()
    {
        yield return (Id, Offset + 1);
        if (SecondOffset > 0 && SecondId.Trim('0').Length > 0)
        {
            yield return (SecondId, SecondOffset);
        }
    }
}

/// <summary>Describes a replica, as reported by its primary. Immutable.</summary>
/// <param name="Node">The address that the replica announces.</param>
/// <param name="IsOnline">Whether the replica is in sync.</param>
/// <param name="Offset">The offset that the replica has acknowledged.</param>
internal sealed record ReplicaInfo(EndPoint? Node, bool IsOnline, long Offset);
