namespace AspireRedis.Coordination;

/// <summary>The keys that one version of a projection has beside its rows. All are in the partitions of the rows.</summary>
internal sealed class ProjectionKeys(RecordType rows)
{
    /// <summary>Gets the name of the lease for building or removing the version. It only avoids duplicate work.</summary>
    public string Lease => $"lock:{rows.Name}:build";

    /// <summary>Gets the key of the <see cref="ScanProgress"/>.</summary>
    public string Progress => NoteOf(rows.Layout.Tags[0], "progress");

    /// <summary>Gets the key of the outline; see <see cref="ProjectionIdentity"/>.</summary>
    public string Outline => NoteOf(rows.Layout.Tags[0], "outline");

    /// <summary>Returns the key of a partition's <see cref="BuildState"/>.</summary>
    public string StateOf(string tag) => $"{rows.Name}:state:{tag}";

    /// <summary>Returns the key of a record's <see cref="HistoryPosition"/>. It is beside the row with the record's id.</summary>
    public string PositionOf(RecordType source, HistoryChange record) => NoteOf(record.TagIn(rows), $"{source.Name}:{record.Hash}");

    /// <summary>Returns the key that counts how many events of a history were applied to the rows of another partition.</summary>
    public string CountOf(string tag, HistoryPosition position) => NoteOf(tag, position.First!);

    /// <summary>Returns the key of the index that lists the positions with a <see cref="HistoryPosition.Failure"/>.</summary>
    public string BlockedOf(string tag) => rows.IndexKeyOf("@blocked", tag);

    /// <summary>Returns a key whose write shows that the server of a partition is not full.</summary>
    public string ProbeOf(string tag) => NoteOf(tag, "probe");

    // A scan of the rows also finds these keys, but no row's id can produce them.
    private string NoteOf(string tag, string name) => $"{rows.Name}:{tag}#{name}";
}
