namespace AspireRedis.Hosting;

/// <summary>Specifies what a Redis server writes to disk.</summary>
public enum RedisPersistence
{
    /// <summary>The server writes nothing to disk. After a restart, it is empty.</summary>
    None,

    /// <summary>The server writes only snapshots. A restart can lose the writes since the last snapshot.</summary>
    Rdb,

    /// <summary>
    /// The server writes hourly snapshots and an append-only file, which it flushes to disk once a second. A crash can lose
    /// about two seconds of writes, even if only Redis crashes. A primary that restarts before a failover then erases them from its
    /// replicas too.
    /// </summary>
    AofEverySecond,

    /// <summary>The server writes hourly snapshots and an append-only file, which it flushes to disk before each reply.</summary>
    AofAlways,

    /// <summary>
    /// The server hands each write to the kernel before it replies, but does not wait for the disk (<c>appendfsync no</c>). A crash of
    /// Redis loses nothing. About 30 s of acknowledged writes can be lost if all machines lose power, or if a primary is back from a
    /// reboot before its failover. Requires replicas, and Sentinels or a cluster. Regions and Redlock nodes do not support it.
    /// The services need <c>Redis:Health:RequireAppendOnlyFile</c> set to false.
    /// </summary>
    AofNoFsync,
}
