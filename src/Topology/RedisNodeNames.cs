using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>Generates the names and initial roles of nodes.</summary>
internal static class RedisNodeNames
{
    /// <summary>Returns the servers, then the Sentinels, then the lock nodes.</summary>
    public static IEnumerable<(string Name, RedisRole Role)> Of(RedisTopologyOptions options)
    {
        var servers = options.OnlyLockNodes ? 0 : options.Replicas + 1;
        for (var number = 1; number <= servers; number++)
        {
            yield return ($"redis-{number}", number == 1 ? RedisRole.Primary : RedisRole.Replica);
        }

        for (var number = 1; number <= options.Sentinels; number++)
        {
            yield return ($"sentinel-{number}", RedisRole.Sentinel);
        }

        for (var number = 1; number <= options.LockNodes; number++)
        {
            yield return ($"lock-{number}", RedisRole.LockNode);
        }
    }

    /// <summary>Returns the nodes of a cluster: all primaries, then the replicas of each shard.</summary>
    public static IEnumerable<(string Name, RedisRole Role)> Of(RedisClusterOptions options)
    {
        var shards = Enumerable.Range(1, options.Primaries + options.SpareShards);
        foreach (var shard in shards)
        {
            yield return ($"shard-{shard}-1", RedisRole.Primary);
        }

        foreach (var shard in shards)
        {
            foreach (var number in Enumerable.Range(2, options.ReplicasPerPrimary))
            {
                yield return ($"shard-{shard}-{number}", RedisRole.Replica);
            }
        }
    }
}
