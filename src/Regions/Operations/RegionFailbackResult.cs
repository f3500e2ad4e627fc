namespace AspireRedis.Regions;

/// <summary>Describes a completed failback. Immutable.</summary>
/// <param name="Region">The region that is a standby again.</param>
/// <param name="Writes">The number of writes in the file.</param>
/// <param name="IsExact">
/// Whether the file contains only writes that the active region does not have, apart from a few of the last
/// <see cref="RegionOptions.Interval"/>. If false, the last replicated write was not found, so the file contains every write of the
/// append-only file.
/// </param>
/// <param name="File">The path of the file.</param>
/// <param name="Missing">A sentence for each kind of writes that the file may lack; empty if the file is complete.</param>
internal sealed record RegionFailbackResult(
    string Region,
    int Writes,
    bool IsExact,
    string File,
    IReadOnlyList<string> Missing);
