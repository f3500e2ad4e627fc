namespace AspireRedis.AppHost;

/// <summary>Specifies the shop's Redis topology, which the setting <c>Redis:Topology</c> selects.</summary>
internal enum ShopTopology
{
    /// <summary>A primary, two replicas and three Sentinels. This is the default.</summary>
    Sentinel = 0,

    /// <summary>
    /// A single container without replicas, and RedisInsight. After a crash, all writes since the last snapshot are lost.
    /// </summary>
    Single = 1,

    /// <summary>
    /// A Redis Cluster with three primaries, each with one replica. The shop's partitions are distributed across the primaries.
    /// </summary>
    Cluster = 2,
}
