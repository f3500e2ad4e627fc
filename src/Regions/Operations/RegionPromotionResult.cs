using System.Net;

namespace AspireRedis.Regions;

/// <summary>Describes a completed switch or promotion. Immutable.</summary>
/// <param name="Region">The new active region.</param>
/// <param name="Epoch">The region's new epoch.</param>
/// <param name="Primary">The server that now accepts writes.</param>
/// <param name="Held">The time during which neither region accepted writes because of the operation.</param>
/// <param name="Duration">The duration of the operation.</param>
internal sealed record RegionPromotionResult(
    string Region,
    long Epoch,
    EndPoint Primary,
    TimeSpan Held,
    TimeSpan Duration);
