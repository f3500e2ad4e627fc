namespace AspireRedis.AppHost;

/// <summary>Specifies the shop's Redis topology, which the setting <c>Redis:Topology</c> selects.</summary>
internal enum ShopTopology
{
    /// <summary>A primary, two replicas and three Sentinels. This is the default.</summary>
    Sentinel = 0,

    /// <summary>Aspire's own Redis container without replicas, and RedisInsight.</summary>
    Single = 1,

    /// <summary>
    /// A Redis Cluster with three primaries, each with one replica. The shop's partitions are distributed across the primaries.
    /// </summary>
    Cluster = 2,

    /// <summary>Servers that already exist. A published application gets a connection string for each service's Redis user.</summary>
    Existing = 3,
}
