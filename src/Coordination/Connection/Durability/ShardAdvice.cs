using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination;

/// <summary>Explains a write that has failed because one shard of a cluster lacks replicas.</summary>
internal static class ShardAdvice
{
    /// <summary>Returns sentences to append to the error; an empty text if there is no cluster, or a replica has the write.</summary>
    public static string For(RedisPrimary primary, AckVerdict verdict)
    {
        if (primary.Source is not ClusterShard shard || verdict.Acknowledged > 0)
        {
            return "";
        }

        return $" Shard {shard.Index + 1} of the cluster, with the primary {primary.Address} and the slots {shard.DescribeSlots()}, "
            + "has no working replica. By default, all shards need one as soon as any shard has one. Add or repair a replica of this shard. "
            + "If a failover may lose writes, set Redis:Durability to Memory instead.";
    }
}
