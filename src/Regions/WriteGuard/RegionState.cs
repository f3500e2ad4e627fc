using System.Diagnostics;
using System.Net;

namespace AspireRedis.Regions;

/// <summary>Describes which region is active, as reported by the servers in one region. Immutable.</summary>
/// <param name="Region">The region whose servers were queried.</param>
/// <param name="IsActive">Whether this region accepts writes.</param>
/// <param name="ActiveRegion">The region that was last active, even if its write permit has expired; null if there was none.</param>
/// <param name="Epoch">The epoch of <paramref name="ActiveRegion"/>; 0 if there was none.</param>
/// <param name="IsReached">Whether a server in the region responded.</param>
public sealed record RegionState(string Region, bool IsActive, string? ActiveRegion, long Epoch, bool IsReached)
{
    /// <summary>Gets a value indicating whether the servers report that another region is the active one.</summary>
    public bool IsStandby => IsReached && !IsActive && ActiveRegion is not null && ActiveRegion != Region;

    /// <summary>Gets the earliest time at which the write permit can expire, as a <see cref="Stopwatch"/> timestamp.</summary>
    internal long ActiveUntil { get; init; }

    /// <summary>Gets the last epoch of the previously active region; 0 if there is none.</summary>
    internal long FormerEpoch { get; init; }

    /// <summary>Gets the primary that has the write permit; null if it is unknown, or if two servers claim to be the primary.</summary>
    internal EndPoint? Primary { get; init; }

    /// <summary>Gets the time at which the query started, as a <see cref="Stopwatch"/> timestamp.</summary>
    internal long QueriedAt { get; init; }
}
