using System.Globalization;
using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>Generates the names and initial roles of nodes.</summary>
internal static class RedisNodeNames
{
    /// <summary>Returns the servers, then the Sentinels, then the lock nodes.</summary>
    public static IEnumerable<(string Name, RedisRole Role)> Of(RedisTopologyOptions options)
        => Numbered("redis", options.OnlyLockNodes ? 0 : options.Replicas + 1, n => n == 1 ? RedisRole.Primary : RedisRole.Replica)
            .Concat(Numbered("sentinel", options.Sentinels, _ => RedisRole.Sentinel))
            .Concat(Numbered("lock", options.LockNodes, _ => RedisRole.LockNode));

    /// <summary>Returns the nodes of a cluster: all primaries, then the replicas of each shard.</summary>
    public static IEnumerable<(string Name, RedisRole Role)> Of(RedisClusterOptions options)
    {
        var shards = Enumerable.Range(1, options.Primaries + options.SpareShards);
        return shards.Select(shard => Node(shard, 1))
            .Concat(shards.SelectMany(_ => Enumerable.Range(2, options.ReplicasPerPrimary), Node));

        static (string, RedisRole) Node(int shard, int place)
            => (string.Create(CultureInfo.InvariantCulture, $"shard-{shard}-{place}"), place == 1 ? RedisRole.Primary : RedisRole.Replica);
    }

    private static IEnumerable<(string, RedisRole)> Numbered(string prefix, int count, Func<int, RedisRole> role)
        => Enumerable.Range(1, count).Select(n => (string.Create(CultureInfo.InvariantCulture, $"{prefix}-{n}"), role(n)));
}
