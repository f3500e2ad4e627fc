namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Identifies the writes that a server has (<c>INFO replication</c>). A promoted replica starts a new history, and remembers the offset at
/// which it left the previous one. See https://redis.io/docs/latest/operate/oss_and_stack/management/replication/#replication-id-explained.
/// </summary>
/// <param name="IsPrimary">true if the server reports that it is a primary.</param>
/// <param name="Id">The ID of the current history.</param>
/// <param name="FormerId">The ID of the previous history; all zeros if there is none.</param>
/// <param name="LeftAt">The last offset of the previous history. The server has all writes before this offset.</param>
internal sealed record ReplicationHistory(bool IsPrimary, string Id, string FormerId, long LeftAt)
{
    /// <summary>Parses a reply to <c>INFO replication</c>.</summary>
    /// <exception cref="IOException">The reply lacks a field.</exception>
    public static ReplicationHistory Parse(string info)
    {
        var fields = NodeFields.OfInfo(info);
        return new(fields["role"] == "master", fields["master_replid"], fields["master_replid2"],
            fields.Number("second_repl_offset"));
    }
}
