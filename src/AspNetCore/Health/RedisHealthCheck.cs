using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using StackExchange.Redis;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Checks that the current primary is still a primary and accepts commands. A Sentinel deployment is degraded if it has
/// no replica or no quorum of Sentinels, because a failover is then impossible. This check writes nothing.
/// </summary>
internal static class RedisHealthCheck
{
    public static async Task<HealthCheckResult> CheckAsync(RedisPrimary primary, CancellationToken deadline)
    {
        // Sends the commands directly to the primary. RedisDeployment would wait until a failover has ended, and hide
        // the failover from this check.
        var server = primary.Server;
        var node = EndPointCollection.ToString(primary.EndPoint);

        // A node replies to ROLE in every state. PING fails if the node does not accept commands (LOADING, MISCONF).
        await server.PingAsync().WaitAsync(deadline).ConfigureAwait(false);
        var capabilities = await primary.CapabilitiesAsync(deadline).WaitAsync(deadline).ConfigureAwait(false);
        if (!capabilities.HasRole)
        {
            return HealthCheckResult.Healthy($"{node} responds.");
        }

        var role = await server.RoleAsync().WaitAsync(deadline).ConfigureAwait(false);
        if (role is not Role.Master master)
        {
            var text = $"{node} is no longer the primary: its role is {role.Value}.";
            return HealthResults.Of([ServiceFindings.Outage with { Text = text }], HealthStatus.Unhealthy);
        }

        var replicas = master.Replicas?.Count ?? 0;
        var replicasText = replicas == 1 ? "1 replica" : $"{replicas} replicas";
        if (primary.Follower is not { Primary: not null } follower)
        {
            return HealthCheckResult.Healthy($"{node} is the primary, with {replicasText}.");
        }

        if (replicas == 0)
        {
            return HealthResults.Of([ServerRule.About("no-replica", $"{node} is the primary and has no replica.")]);
        }

        if (follower.HasQuorum() != true)
        {
            var text = $"{node} is the primary, but a failover is impossible: "
                + "the Sentinels have no quorum or are in TILT mode, or all replicas have priority 0.";
            return HealthResults.Of([ServerRule.About("no-failover", text)]);
        }

        return HealthCheckResult.Healthy(
            $"{node} is the primary, with {replicasText} and {follower.ReachableSentinels} Sentinels.");
    }
}
