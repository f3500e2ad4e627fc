using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Checks that each shard in a Redis Cluster has a primary that responds and a replica in sync. The result is unhealthy
/// if no shard responds. The result is degraded if only some shards fail the check or a slot is moving, because other
/// requests still work. This check writes nothing.
/// </summary>
internal sealed class ClusterHealthCheck(RedisDeployment deployment, IDeploymentInspector inspector, TimeProvider clock)
    : IHealthCheck
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(2);

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(context);
        IReadOnlyList<ShardStatus> shards;
        try
        {
            shards = await inspector.DescribeShardsAsync(cancellationToken)
                .WaitAsync(s_timeout, clock, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && e.IsRedisError())
        {
            return new HealthCheckResult(
                context.Registration.FailureStatus, $"Some shards did not respond within {s_timeout.TotalSeconds:0} s.");
        }

        var data = shards.ToDictionary(s => $"shard {s.Number}", s => (object)Describe(s));
        var unavailable = shards.Where(s => s.Status is null).ToList();
        var withoutReplica = shards.Where(s => s.Status?.Replicas.Any(r => r.IsInSync) == false).ToList();
        if (unavailable.Count == shards.Count)
        {
            var reason = shards.Count == 0 ? "The cluster has no known shards." : "No shard in the cluster responds.";
            return new HealthCheckResult(context.Registration.FailureStatus, reason, data: data);
        }

        if (unavailable.Count > 0)
        {
            return HealthCheckResult.Degraded($"{Names(unavailable)}: no response.", data: data);
        }

        if (deployment.MovingSlots is [_, ..] moving)
        {
            return HealthCheckResult.Degraded(
                $"Slot {string.Join(", ", moving)}: moving key by key. "
                + "Its transactions and locks wait or fail until the move has ended.",
                data: data);
        }

        if (withoutReplica.Count > 0)
        {
            return HealthCheckResult.Degraded($"{Names(withoutReplica)}: no replica.", data: data);
        }

        return HealthCheckResult.Healthy($"All {shards.Count} shards in the cluster have a primary and a replica.", data);
    }

    private static string Describe(ShardStatus shard)
        => shard.Status is { } status
            ? $"{status.Primary}, {status.Replicas.Count(r => r.IsInSync)} replicas, slots {shard.Slots}"
            : $"no response, slots {shard.Slots}";

    private static string Names(List<ShardStatus> shards) => $"Shard {string.Join(", ", shards.Select(s => s.Number))}";
}
