using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>A declaration that must be applied to every record of a type: an index, its removal, or a version.</summary>
/// <param name="Text">The change as text, such as <c>version 2</c>. It is stored in Redis and shown in messages.</param>
internal sealed record TypeChange(string Text)
{
    /// <summary>Gets the name of the index that the change adds; null for other changes.</summary>
    public string? AddedIndex => Text.Split(' ', ':') is ["index", var name, ..] ? name : null;

    public bool AddsUniqueIndex => AddedIndex is not null && Text.Split(':').Skip(1).Contains("unique");

    public bool AddsOrdinaryIndex => AddedIndex is not null && !AddsUniqueIndex;

    /// <summary>Gets the change that an entry of <see cref="ScanOf"/> concerns; null for other entries.</summary>
    public TypeChange? Scanned => Text.Split(' ', 3) is ["scan", _, var change] ? new(change) : null;

    /// <summary>Gets the version that the change introduces; 0 for other changes.</summary>
    public int Version => Text.Split(' ') is ["version", var number] ? int.Parse(number, CultureInfo.InvariantCulture) : 0;

    public static TypeChange Add(RecordIndex index) => new($"index {index.Label}");

    public static TypeChange Remove(string index) => new($"removal of index {index}");

    /// <summary>Returns the entry with which a catalog remembers that a service was a writer during a migration.</summary>
    public static TypeChange WrittenBy(string service) => new($"writer {Uri.EscapeDataString(service)}");

    /// <summary>Returns the entry that stays <see cref="ChangeStage.Provisional"/> during a scan, unless older code writes.</summary>
    /// <remarks>A further stage would be simpler, but version 0.3 of the library could not parse it.</remarks>
    public static TypeChange ScanOf(TypeChange change, string? scanId) => new($"scan {scanId} {change}");

    public static TypeChange[] AllOf(RecordDeclaration declaration)
    {
        var changes = declaration.Indexes.Values.Select(Add).Concat(declaration.RemovedIndexes.Select(Remove));
        return declaration.Version == 1 ? [.. changes] : [.. changes, new($"version {declaration.Version}")];
    }

    public override string ToString() => Text;
}

/// <summary>Specifies how far a <see cref="TypeChange"/> has come in one partition.</summary>
internal enum ChangeStage
{
    /// <summary>The change has not been applied to any record.</summary>
    None,

    /// <summary>The change may have been applied to some records. Code that does not declare it may still write.</summary>
    Used,

    /// <summary>
    /// Every record was written with the change. Code that does not declare the change may still write, which sets the
    /// stage back to <see cref="Used"/>. No other stage goes back. A unique index already refuses such code.
    /// Any other index skips <see cref="Required"/>, and stays here until it has been queried, so that its release can be rolled back.
    /// </summary>
    Provisional,

    /// <summary>The migration has started. Code that lacks the index or the version may no longer write.</summary>
    Required,

    /// <summary>The change has been applied to every record, and older code still may not write.</summary>
    Finished,
}
