namespace AspireRedis.Regions;

/// <summary>Describes the state of one region. Immutable.</summary>
/// <param name="Name">The name of the region.</param>
/// <param name="IsActive">Whether this region is the <see cref="RegionStatus.ActiveRegion"/>.</param>
/// <param name="Head">
/// The primary of the active region, or the main replica of a standby, as <c>host:port</c>; null if there is none. The main replica
/// replicates from the active region, and the standby's other servers replicate from the main replica.
/// </param>
/// <param name="Servers">The number of servers.</param>
/// <param name="ServersReached">The number of servers that responded.</param>
/// <param name="SentinelsMonitoring">
/// The number of Sentinels that monitor the region. All Sentinels should monitor the active region, and none should monitor a standby.
/// </param>
/// <param name="IsInSync">Whether the standby may be promoted without accepting a loss; see <see cref="RegionOptions.MaxLag"/>.</param>
/// <param name="LagBytes">The number of bytes that the standby has not received yet; null if unknown.</param>
/// <param name="Lag">
/// The time by which the standby's data is behind the last renewal of the active region's lease; null if the standby has
/// no current data of that region.
/// </param>
internal sealed record RegionReport(
    string Name,
    bool IsActive,
    string? Head,
    int Servers,
    int ServersReached,
    int SentinelsMonitoring,
    bool IsInSync,
    long? LagBytes,
    TimeSpan? Lag);
