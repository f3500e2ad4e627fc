using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Warns of problems that can soon affect a primary, such as low memory, low disk space or missing replicas. The result
/// is unhealthy only if the library cannot work with a server at all. If Redis fails, the health check <c>redis</c>
/// reports it. This check sends no commands, but uses the latest readings from <see cref="ServerMonitor"/>.
/// </summary>
internal sealed class ServerHealthCheck(
    RedisDeployment deployment,
    ServerReadings readings,
    IOptions<ServerHealthOptions> options,
    TimeProvider clock)
    : IHealthCheck
{
    // The monitor queries the servers every 5 s, so an older reading means that several queries have failed.
    private static readonly TimeSpan s_maxReadingAge = TimeSpan.FromSeconds(30);

    public Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        return Task.FromResult(Check());
    }

    private HealthCheckResult Check()
    {
        if (deployment.IsStandby)
        {
            return HealthCheckResult.Healthy("This region is a standby; the active region monitors its servers.");
        }

        var servers = readings.OrderBy(r => r.Key).Select(r => r.Value).ToList();
        if (servers.Count == 0)
        {
            return HealthCheckResult.Healthy("No primary has been checked yet.");
        }

        var data = servers.DistinctBy(s => s.Node).ToDictionary(s => s.Node, s => (object)Describe(s));
        if (servers.Find(s => s.UnsupportedReason is not null) is { } unsupported)
        {
            var description = $"{unsupported.Node} is not supported. {unsupported.UnsupportedReason}";
            return HealthCheckResult.Unhealthy(description, data: data);
        }

        var problems = servers.SelectMany(FindProblems).ToList();
        problems.AddRange(deployment.Primaries.SelectMany(FindDurabilityProblems).Distinct());
        return problems.Count == 0
            ? HealthCheckResult.Healthy(data: data)
            : HealthCheckResult.Degraded(string.Join(' ', problems), data: data);
    }

    private IEnumerable<string> FindProblems(ServerReading reading)
    {
        var age = clock.GetUtcNow() - reading.At;
        if (age > s_maxReadingAge)
        {
            return [$"{reading.Node} has not reported its state for {age.TotalSeconds:0} s."];
        }

        return ServerRules.Check(reading, options.Value).Select(problem => $"{reading.Node} {problem.Description}.");
    }

    private static IEnumerable<string> FindDurabilityProblems(RedisPrimary primary)
    {
        if (primary.FailedVerdict is { } verdict)
        {
            yield return $"Durable writes fail, because they wait for {verdict.DescribeAwaited()}. "
                + "See docs/guides/runbooks.md, section 'Replica missing'.";
        }

        foreach (var view in primary.Follower?.RecentViews() ?? [])
        {
            if (view.Quorum < view.Majority)
            {
                yield return $"A quorum of {view.Quorum} lets a minority of the Sentinels replace a healthy primary: "
                    + $"set it to {view.Majority}.";
            }

            foreach (var replica in view.Replicas)
            {
                if (ServerRules.CheckPriority(replica.Priority) is { } problem)
                {
                    yield return $"{EndPointCollection.ToString(replica.Node)} {problem}.";
                }
            }
        }
    }

    private static string Describe(ServerReading reading)
    {
        var limit = reading.MaxMemory > 0 ? $" of {ServerRules.Megabytes(reading.MaxMemory)}" : "";
        var disk = reading.FreeDisk is { } free ? $", disk {ServerRules.Megabytes(free)} free" : "";
        return $"memory {ServerRules.Megabytes(reading.Memory)}{limit}, "
            + $"replicas {reading.Replication.InSync.Count}{disk}";
    }
}
