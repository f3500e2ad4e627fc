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
}
