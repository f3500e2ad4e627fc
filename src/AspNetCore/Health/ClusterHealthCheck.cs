using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Checks that each shard in a Redis Cluster has a primary that responds and a replica in sync. The result is unhealthy
/// if no shard responds. The result is degraded if only some shards fail the check or a slot is moving, because other
/// requests still work. This check writes nothing.
/// </summary>
internal static class ClusterHealthCheck
{
    public static async Task<HealthCheckResult> CheckAsync(RedisBackend redis, CancellationToken deadline)
    {
        var shards = await redis.Inspector.DescribeShardsAsync(deadline).WaitAsync(deadline).ConfigureAwait(false);
        if (shards.All(shard => shard.Status is null))
        {
            return HealthResults.Of([ServiceFindings.Outage with { Text = "No shard in the cluster responds." }], HealthStatus.Unhealthy);
        }

        List<Finding> problems = [];
        foreach (var shard in shards)
        {
            if (shard.Status is null)
            {
                problems.Add(ServerRule.About($"silent-shard:{shard.Slots}", $"Shard {shard.Number}: no response."));
            }
            else if (shard.LacksReplica)
            {
                problems.Add(ServerRule.About($"no-replica:{shard.Slots}", $"Shard {shard.Number}: no replica."));
            }
        }

        if (redis.Deployment.Cluster.MovingSlots is [_, ..] moving)
        {
            var text = $"Slot {string.Join(", ", moving)}: moving key by key. "
                + "Its transactions and locks wait or fail until the move has ended.";
            problems.Add(ServerRule.About("moving-slots", text));
        }

        return HealthResults.Of(problems);
    }
}
