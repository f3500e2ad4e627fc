using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Describes the replication state of a server (<c>INFO replication</c>). Two replication IDs identify the server's
/// history: <see cref="SecondId"/> before <see cref="SecondOffset"/>, and <see cref="Id"/> from there on. Immutable.
/// </summary>
/// <param name="IsPrimary">Whether the server is a primary.</param>
/// <param name="Primary">The server that a replica replicates from; null for a primary.</param>
/// <param name="IsLinked">Whether a replica is connected to its primary and in sync; true for a primary.</param>
/// <param name="Id">The replication ID.</param>
/// <param name="SecondId">The previous replication ID.</param>
/// <param name="Offset">The offset of the last byte that the server has.</param>
/// <param name="SecondOffset">
/// The offset at which the history of <paramref name="SecondId"/> ends; negative if there is none.
/// </param>
/// <param name="Replicas">The connected replicas.</param>
internal sealed record ReplicationInfo(
    bool IsPrimary,
    EndPoint? Primary,
    bool IsLinked,
    string Id,
    string SecondId,
    long Offset,
    long SecondOffset,
    IReadOnlyList<ReplicaInfo> Replicas)
{
    /// <summary>Gets the replicas that are in sync.</summary>
    public IReadOnlyList<ReplicaInfo> InSync { get; } = [.. Replicas.Where(replica => replica.IsOnline)];

    /// <summary>Gets the number of bytes that the slowest replica in sync has not acknowledged yet.</summary>
    public long LagBytes => InSync.Select(replica => replica.LagBytes).DefaultIfEmpty().Max();

    /// <summary>Gets the longest time since the last acknowledgement of a replica in sync.</summary>
    public TimeSpan Lag => InSync.Select(replica => replica.Lag).DefaultIfEmpty().Max();

    public static async Task<ReplicationInfo> ReadAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var reply = await server.ExecuteAsync(cancellationToken, "INFO", "replication").ConfigureAwait(false);
        return Parse((string)reply!);
    }

    /// <summary>
    /// Parses a reply to <c>INFO</c>. Missing fields get neutral values, because managed services leave out many.
    /// </summary>
    public static ReplicationInfo Parse(string text) => Parse(NodeFields.OfInfo(text));

    /// <inheritdoc cref="Parse(string)"/>
    public static ReplicationInfo Parse(NodeFields info)
    {
        var isPrimary = info.Find("role") is null or "master";

        // slave_repl_offset is the replica's own offset. Until the replica has caught up, its master_repl_offset is the
        // offset of its backlog.
        var offset = info.FindNumber("slave_repl_offset") ?? info.FindNumber("master_repl_offset") ?? 0;
        var primary = isPrimary ? null : NodeAddress.Parse(info.Find("master_host"), info.Find("master_port"));

        return new ReplicationInfo(
            isPrimary,
            primary,
            IsLinked: isPrimary || info.Find("master_link_status") == "up",
            Id: info.Find("master_replid") ?? "",
            SecondId: info.Find("master_replid2") ?? "",
            offset,
            SecondOffset: info.FindNumber("second_repl_offset") ?? -1,
            Replicas: [.. info.Replicas.Select(replica => ParseReplica(replica, offset))]);
    }

    /// <summary>
    /// Returns the first offset at which the histories of two servers may differ, and the replication ID of their
    /// common history. Returns null if they have no known history in common.
    /// </summary>
    public static (string Id, long Offset)? Common(ReplicationInfo one, ReplicationInfo other)
    {
        (string Id, long Offset)? best = null;
        foreach (var (id, limit) in one.History())
        {
            foreach (var (same, otherLimit) in other.History())
            {
                var common = Math.Min(limit, otherLimit);
                if (id.Length > 0 && id == same && (best is null || common > best.Value.Offset))
                {
                    best = (id, common);
                }
            }
        }

        return best;
    }

    private static ReplicaInfo ParseReplica(NodeFields replica, long primaryOffset)
    {
        var acknowledged = replica.FindNumber("offset") ?? 0;
        return new ReplicaInfo(
            replica.Address,
            IsOnline: replica.Find("state") == "online",
            Offset: acknowledged,
            LagBytes: Math.Max(0, primaryOffset - acknowledged),
            Lag: replica.FindSeconds("lag") ?? TimeSpan.Zero);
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
/// <param name="LagBytes">The number of bytes that the replica has not acknowledged.</param>
/// <param name="Lag">The time since the last acknowledgement, in whole seconds. Replicas send one every second.</param>
internal sealed record ReplicaInfo(EndPoint? Node, bool IsOnline, long Offset, long LagBytes, TimeSpan Lag);
