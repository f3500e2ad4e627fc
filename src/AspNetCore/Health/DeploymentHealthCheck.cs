using System.Diagnostics;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Runs one of the library's health checks. Each is healthy in a standby region, and fails if Redis does not respond
/// within two seconds.
/// </summary>
internal sealed class DeploymentHealthCheck(DeploymentRoot root, IServiceProvider services, string name) : IHealthCheck
{
    private const int MaxJobProblems = 10;

    private static readonly string[] s_names = ["redis", "redis-server", "consumers", "processes", "jobs", "records"];

    private RedisBackend Redis => services.GetRequiredKeyedService<RedisBackend>(root.Id.Name);

    /// <summary>Adds the checks of a deployment.</summary>
    public static void AddTo(IHealthChecksBuilder health, DeploymentId id, bool staysReadyWithoutRedis)
    {
        foreach (var name in s_names)
        {
            // If one of these checks fails, a restart of the service does not help.
            health.Add(new HealthCheckRegistration(
                id.IsFirst ? name : $"{name}:{id.Name}",
                services => new DeploymentHealthCheck(services.Deployment(id.Name), services, name),
                name == "redis" && !staysReadyWithoutRedis ? HealthStatus.Unhealthy : HealthStatus.Degraded,
                tags: ["ready"]));
        }
    }

    /// <summary>Returns Healthy if there is no problem; otherwise, Degraded.</summary>
    public static HealthCheckResult ResultOf(IEnumerable<string> problems)
    {
        var description = string.Join(' ', problems);
        return description.Length == 0 ? HealthCheckResult.Healthy() : HealthCheckResult.Degraded(description);
    }

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken)
    {
        if (root.Backend.Region.IsStandby)
        {
            // A standby has no primary and does no work. The health check 'region' reports its state.
            return HealthCheckResult.Healthy("This region is a standby.");
        }

        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(2), root.Clock);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            var result = await CheckAsync(deadline.Token).ConfigureAwait(false);
            var isOutage = name == "redis" && result.Status == HealthStatus.Unhealthy;
            return isOutage ? new HealthCheckResult(context.Registration.FailureStatus, result.Description) : result;
        }
        catch (Exception e) when (e.IsRedisError() || timeout.IsCancellationRequested)
        {
            var reason = e switch
            {
                RedisConnectionException => "No primary is connected.",

                // The first word is the error code. The rest of the message may contain confidential details.
                RedisServerException => $"Redis replied with {e.Message.Split(' ', 2)[0]}.",
                _ => "Redis is unavailable, or did not respond within 2 s.",
            };
            return new HealthCheckResult(context.Registration.FailureStatus, reason);
        }
    }

    private async Task<HealthCheckResult> CheckAsync(CancellationToken deadline) => name switch
    {
        "redis" or "redis-server" when root.Backend.IsInMemory => HealthCheckResult.Healthy("The data is in memory."),
        "redis" when Redis.Deployment.IsCluster => await ClusterHealthCheck.CheckAsync(Redis, deadline).ConfigureAwait(false),
        "redis" => await RedisHealthCheck.CheckAsync(Redis.Deployment.Primaries[0], deadline).ConfigureAwait(false),
        "redis-server" => new ServerHealthCheck(Redis, root.Clock, Get<ServerHealthOptions>()).Check(),
        "consumers" => await new ConsumerHealthCheck(root, Get<ConsumerHealthOptions>()).CheckAsync(deadline).ConfigureAwait(false),
        "processes" => await new ProcessHealthCheck(root.Processes, root.Clock).CheckAsync(deadline).ConfigureAwait(false),
        "jobs" => ResultOf(root.JobService.Problems.Take(MaxJobProblems)),
        "records" => ResultOf(root.Migrations.Unfinished.Select(migration => migration.Description)),
        _ => throw new UnreachableException(),
    };

    private TOptions Get<TOptions>()
        where TOptions : class
        => services.GetRequiredService<IOptions<TOptions>>().Value;
}
