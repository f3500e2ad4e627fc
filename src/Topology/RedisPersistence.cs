namespace AspireRedis.Hosting;

/// <summary>Specifies what a Redis server writes to disk.</summary>
public enum RedisPersistence
{
    /// <summary>The server writes nothing to disk. After a restart, it is empty.</summary>
    None,

    /// <summary>The server writes only snapshots. A restart can lose the writes since the last snapshot.</summary>
    Rdb,

    /// <summary>
    /// The server writes hourly snapshots and an append-only file, which it flushes to disk once a second. If the machine crashes, about
    /// one second of writes is lost. If only Redis crashes, no write is lost.
    /// </summary>
    AofEverySecond,

    /// <summary>The server writes hourly snapshots and an append-only file, which it flushes to disk before each reply.</summary>
    AofAlways,
}
