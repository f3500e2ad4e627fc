using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using StackExchange.Redis;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Warns of problems that can soon affect a primary, such as low memory, low disk space or missing replicas. The result
/// is unhealthy only if the library cannot work with a server at all. If Redis fails, the health check <c>redis</c>
/// reports it. This check sends no commands, but uses the latest readings from <see cref="ServerMonitor"/>.
/// </summary>
internal sealed class ServerHealthCheck(RedisBackend redis, TimeProvider clock, ServerHealthOptions options)
{
    // The monitor queries the servers every 5 s, so an older reading means that several queries have failed.
    private static readonly TimeSpan s_maxReadingAge = TimeSpan.FromSeconds(30);

    public HealthCheckResult Check()
    {
        var servers = redis.Readings.OrderBy(r => r.Key).Select(r => r.Value).ToList();
        if (servers.Count == 0)
        {
            return HealthCheckResult.Healthy("No primary has been checked yet.");
        }

        if (servers.Find(s => s.UnsupportedReason is not null) is { } unsupported)
        {
            return HealthCheckResult.Unhealthy($"{unsupported.Node} is not supported. {unsupported.UnsupportedReason}");
        }

        var problems = servers.SelectMany(FindProblems);
        var durabilityProblems = redis.Deployment.Primaries.SelectMany(FindDurabilityProblems);
        return DeploymentHealthCheck.ResultOf(problems.Union(durabilityProblems));
    }

    private IEnumerable<string> FindProblems(ServerReading reading)
    {
        var age = clock.GetUtcNow() - reading.At;
        if (age > s_maxReadingAge)
        {
            return [$"{reading.Node} has not reported its state for {age.TotalSeconds:0} s."];
        }

        return ServerRules.Check(reading, options).Select(problem => $"{reading.Node} {problem.Description}.");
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
}
