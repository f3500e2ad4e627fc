using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using StackExchange.Redis;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Checks that the current primary is still a primary and accepts commands. A Sentinel deployment is degraded if it has
/// no replica or no quorum of Sentinels, because a failover is then impossible. This check writes nothing.
/// </summary>
internal sealed class RedisHealthCheck(RedisDeployment deployment, TimeProvider clock) : IHealthCheck
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(2);

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(context);
        HealthCheckResult Failed(string reason, Dictionary<string, object>? data = null)
            => new(context.Registration.FailureStatus, reason, data: data);

        if (deployment.IsStandby)
        {
            // The Sentinels of a standby do not monitor a primary, so there is no connection to check. The 'region'
            // health check reports more.
            return HealthCheckResult.Healthy("This region is a standby.");
        }

        // Sends the commands directly to the primary. RedisDeployment would wait until a failover has ended, and hide
        // the failover from this check.
        var primary = deployment.Primaries[0];
        IServer server;
        string node;
        try
        {
            server = primary.Server;
            node = EndPointCollection.ToString(primary.EndPoint);
        }
        catch (RedisConnectionException)
        {
            return Failed("No primary is connected.");
        }

        var data = new Dictionary<string, object> { ["node"] = node };
        try
        {
            var capabilities = await primary.CapabilitiesAsync(cancellationToken)
                .WaitAsync(s_timeout, clock, cancellationToken)
                .ConfigureAwait(false);
            if (!capabilities.HasRole)
            {
                await server.PingAsync().WaitAsync(s_timeout, clock, cancellationToken).ConfigureAwait(false);
                return HealthCheckResult.Healthy($"{node} responds.", data);
            }

            var role = await ReadRoleAsync(server, cancellationToken).ConfigureAwait(false);
            data["role"] = role.Value;
            if (role is not Role.Master master)
            {
                return Failed($"{node} is no longer the primary: its role is {role.Value}.", data);
            }

            return CheckFailover(primary, node, master.Replicas?.Count ?? 0, data);
        }
        catch (RedisServerException e)
        {
            // Only the first word, the error code, is shown. The rest of the message may contain confidential details.
            return Failed($"{node} replied with {e.Message.Split(' ', 2)[0]}.", data);
        }
        catch (Exception e) when (e.IsRedisError())
        {
            return Failed($"{node} did not respond within {s_timeout.TotalSeconds:0} s.", data);
        }
    }

    private static HealthCheckResult CheckFailover(
        RedisPrimary primary,
        string node,
        int replicas,
        Dictionary<string, object> data)
    {
        data["replicas"] = replicas;
        if (primary.Follower is not { Primary: not null } follower)
        {
            return HealthCheckResult.Healthy($"{node} is the primary, with {replicas} replicas.", data);
        }

        var hasQuorum = follower.HasQuorum() == true;
        data["sentinels"] = follower.ReachableSentinels;
        data["quorum"] = hasQuorum;
        if (replicas == 0)
        {
            return HealthCheckResult.Degraded($"{node} is the primary and has no replica.", data: data);
        }

        if (!hasQuorum)
        {
            return HealthCheckResult.Degraded(
                $"{node} is the primary, but a failover is impossible: "
                + "the Sentinels have no quorum or are in TILT mode, or all replicas have priority 0.",
                data: data);
        }

        return HealthCheckResult.Healthy(
            $"{node} is the primary, with {replicas} replicas and {follower.ReachableSentinels} Sentinels.",
            data);
    }

    private async Task<Role> ReadRoleAsync(IServer server, CancellationToken cancellationToken)
    {
        // A node replies to ROLE in every state. PING fails if the node does not accept commands (LOADING, MISCONF).
        var ping = server.PingAsync();
        var role = server.RoleAsync();
        await Task.WhenAll(ping, role).WaitAsync(s_timeout, clock, cancellationToken).ConfigureAwait(false);
        return await role.ConfigureAwait(false);
    }
}
