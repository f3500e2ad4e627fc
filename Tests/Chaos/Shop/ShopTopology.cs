namespace AspireRedis.Chaos.Shop;

/// <summary>Specifies the Redis topology of the shop under test.</summary>
internal enum ShopTopology
{
    /// <summary>A primary, two replicas and three Sentinels.</summary>
    Sentinel,

    /// <summary>A Redis Cluster with three primaries, each with two replicas.</summary>
    Cluster,

    /// <summary>A single server that syncs each write to disk before it responds.</summary>
    Single,
}
