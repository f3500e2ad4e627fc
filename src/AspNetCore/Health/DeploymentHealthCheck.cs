using System.Diagnostics;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Runs one of the library's health checks. Each is healthy in a standby region, and fails if Redis does not respond
/// within two seconds. A check first waits up to five seconds for the first attempt to connect.
/// </summary>
internal sealed class DeploymentHealthCheck(DeploymentRoot root, IServiceProvider services, string name) : IHealthCheck
{
    /// <summary>The name of the connection health check. The package AspNetCore.HealthChecks.Redis uses the name <c>redis</c>.</summary>
    public const string Connection = "redis-coordination";

    private static readonly string[] s_names = [Connection, "redis-server", "consumers", "sagas", "jobs", "records"];

    private RedisBackend Redis => services.GetRequiredKeyedService<RedisBackend>(root.Id.Name);

    private bool ReportsRelease => name == Connection && !root.Backend.IsInMemory;

    private ReleaseGate Gate => services.GetRequiredKeyedService<ReleaseGate>(root.Id.Name);

    private ServerHealthOptions ServerLimits => root.Id.OptionsIn<ServerHealthOptions>(services).Value;

    private ConsumerHealthOptions ConsumerLimits => services.GetRequiredService<IOptions<ConsumerHealthOptions>>().Value;

    /// <summary>Adds the checks of a deployment.</summary>
    public static void AddTo(ICollection<HealthCheckRegistration> health, DeploymentId id, bool staysReadyWithoutRedis)
    {
        foreach (var name in s_names)
        {
            // If one of these checks fails, a restart of the service does not help.
            health.Add(new HealthCheckRegistration(
                id.IsFirst ? name : $"{name}:{id.Name}",
                services => new DeploymentHealthCheck(services.Deployment(id.Name), services, name),
                name == Connection && !staysReadyWithoutRedis ? HealthStatus.Unhealthy : HealthStatus.Degraded,
                tags: ["ready"]));
        }
    }

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken)
    {
        if (root.Backend.Region.IsStandby)
        {
            // A standby has no primary and does no work. The health check 'region' reports its state.
            return HealthCheckResult.Healthy("This region is a standby.");
        }

        if (!root.Backend.IsInMemory)
        {
            // The first attempt to connect may still be running. If it fails, the check below reports the reason.
            await Redis.Deployment.Connected.WaitAsync(RedisPrimary.DefaultRetryTimeout, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        // This is read before the hold, which the release check sets before it admits the instance.
        var awaitsAdmission = ReportsRelease && !Redis.Deployment.Admission.IsGranted;
        if (ReportsRelease && Gate.Hold is { } hold)
        {
            return HealthResults.Of([hold], HealthStatus.Unhealthy);
        }

        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(2), root.Clock);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            var result = await CheckAsync(deadline.Token).ConfigureAwait(false);
            if (name == Connection && result.Status == HealthStatus.Unhealthy)
            {
                return new HealthCheckResult(context.Registration.FailureStatus, result.Description, data: result.Data);
            }

            if (ReportsRelease && Gate.LateDifferences is [_, ..] differences)
            {
                var others = (result.Data as HealthFindings)?.Reported ?? [];
                return HealthResults.Of([.. differences, .. others]);
            }

            return awaitsAdmission ? HealthResults.Of([ReleaseGate.NotPassed], context.Registration.FailureStatus) : result;
        }
        catch (Exception e) when (e.IsRedisError() || timeout.IsCancellationRequested)
        {
            return HealthResults.Of([Explain(e)], context.Registration.FailureStatus);
        }
    }

    private static Finding Explain(Exception failure)
    {
        if (failure is RedisServerException)
        {
            // The first word is the error code. The rest of the message may contain confidential details.
            var code = failure.Message.Split(' ', 2)[0];
            return ServerRule.About($"reply:{code}", $"Redis replied with {code}.", FindingSeverity.Failure);
        }

        var text = failure is RedisConnectionException
            ? "No primary is connected."
            : "Redis is unavailable, or did not respond within 2 s.";
        return ServiceFindings.Outage with { Text = text };
    }

    private async Task<HealthCheckResult> CheckAsync(CancellationToken deadline) => name switch
    {
        Connection or "redis-server" when root.Backend.IsInMemory => HealthCheckResult.Healthy("The data is in memory."),
        Connection when Redis.Deployment.IsCluster => await ClusterHealthCheck.CheckAsync(Redis, deadline).ConfigureAwait(false),
        Connection => await RedisHealthCheck.CheckAsync(Redis.Deployment.Primaries[0], deadline).ConfigureAwait(false),
        "redis-server" => new ServerHealthCheck(Redis, root.Clock, ServerLimits, root.ServerNeeds).Check(),
        "consumers" => await new ConsumerHealthCheck(root, ConsumerLimits).CheckAsync(deadline).ConfigureAwait(false),
        "sagas" => await SagaHealthCheck.CheckAsync(root, deadline).ConfigureAwait(false),
        "jobs" => HealthResults.Of(root.JobService.Findings),
        "records" => HealthResults.Of(
            [.. root.Store.Owners.Refusals, .. root.MigrationsAndBuilds.Unfinished.Select(MigrationFindings.Of)]),
        _ => throw new UnreachableException(),
    };
}
