using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>Selects the lines of <c>redis.conf</c> for snapshots (RDB) and for the append-only file (AOF).</summary>
internal static class PersistenceSettings
{
    // With an append-only file, snapshots are only a second copy of the data, so one per hour is enough.
    private const string HourlySnapshot = "save 3600 1";

    public static string[] Of(RedisPersistence persistence) => persistence switch
    {
        // This is the default: Redis flushes each write to disk before it replies.
        RedisPersistence.AofAlways => [HourlySnapshot, "appendonly yes", "appendfsync always"],
        RedisPersistence.AofNoFsync => [HourlySnapshot, "appendonly yes", "appendfsync no"],
        RedisPersistence.Rdb => ["save 3600 1 300 100 60 10000", "appendonly no"],
        RedisPersistence.None => ["save \"\"", "appendonly no"],
        _ => [HourlySnapshot, "appendonly yes", "appendfsync everysec"],
    };
}
