namespace AspireRedis.Regions;

/// <summary>The state of a region's Sentinels, and of its servers that responded. Immutable.</summary>
internal sealed record RegionNodes(string Name, IReadOnlyList<ServerState> Servers, SentinelState[] Sentinels)
{
    public ServerState? Primary => RegionServers.PrimaryOf(Servers, Sentinels);

    /// <summary>Gets a value indicating whether too few Sentinels monitor the region to start a failover.</summary>
    public bool IsUnmonitored => Sentinels.Count(s => s.IsIdle) > Sentinels.Length / 2;
}
