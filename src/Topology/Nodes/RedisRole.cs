namespace AspireRedis.Hosting;

/// <summary>Specifies the initial role of a node. A failover does not change this value.</summary>
internal enum RedisRole
{
    /// <summary>The server that accepts writes.</summary>
    Primary,

    /// <summary>A server that replicates from the primary.</summary>
    Replica,

    /// <summary>
    /// A Sentinel, which monitors the servers, promotes a replica if the primary fails, and gives clients the current primary's address.
    /// </summary>
    Sentinel,

    /// <summary>An independent server for Redlock, without replicas or Sentinels.</summary>
    LockNode,
}
