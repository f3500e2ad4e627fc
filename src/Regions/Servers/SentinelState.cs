using System.Net;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>Describes the state of a Sentinel. Immutable.</summary>
/// <param name="Link">The connection to the Sentinel.</param>
/// <param name="IsReached">Whether the Sentinel responded.</param>
/// <param name="Primary">The primary that the Sentinel monitors; null if it does not monitor the region.</param>
/// <param name="Epoch">The Sentinel's configuration epoch.</param>
internal sealed record SentinelState(NodeLink Link, bool IsReached, EndPoint? Primary, long Epoch)
{
    public bool IsFailingOver { get; init; }

    public bool ReachesPrimary { get; init; }

    /// <summary>Gets a value indicating whether the Sentinel has responded that it does not monitor the region.</summary>
    public bool IsIdle => IsReached && Primary is null;
}
