using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Applies each <see cref="ServerRule"/> whose facts this instance may read. The result
/// is unhealthy only if the library cannot work with a server at all. If Redis fails, <c>redis-coordination</c>
/// reports it. This check sends no commands, but uses the latest readings from <see cref="ServerMonitor"/>.
/// </summary>
internal sealed class ServerHealthCheck(RedisBackend redis, TimeProvider clock, ServerHealthOptions options, ServerNeeds needs)
{
    // The monitor queries the servers every 5 s, so an older reading means that several queries have failed.
    private static readonly TimeSpan s_maxReadingAge = TimeSpan.FromSeconds(30);

    public HealthCheckResult Check()
    {
        var servers = redis.Readings.OrderBy(r => r.Key).Select(r => r.Value).ToList();
        string?[] reported = [redis.Writer.Audit?.Problem, redis.Deployment.AddressWatch?.Problem];
        var problems = reported.OfType<string>().ToList();
        if (servers.Count == 0 && problems.Count == 0)
        {
            return HealthCheckResult.Healthy("No primary has been checked yet.");
        }

        List<ServerReading> recent = [];
        foreach (var server in servers)
        {
            var age = clock.GetUtcNow() - server.At;
            if (age > s_maxReadingAge)
            {
                problems.Add($"{server.Node} has not reported its state for {age.TotalSeconds:0} s.");
            }
            else
            {
                recent.Add(server);
            }
        }

        var findings = ServerRule.Examine(CollectFacts(recent));
        if (findings.Find(finding => finding.Rule.Level == RuleLevel.RefusesStart) is { } unsupported)
        {
            return HealthCheckResult.Unhealthy(unsupported.ToString());
        }

        problems.AddRange(findings.Select(finding => finding.ToString()));
        return DeploymentHealthCheck.ResultOf(problems.Union(FindFailedWrites()));
    }

    private DeploymentFacts CollectFacts(List<ServerReading> servers)
    {
        var deployment = redis.Deployment;
        var sentinels = deployment.IsCluster ? null : deployment.Primaries[0].Follower;
        return new DeploymentFacts(servers, options)
        {
            Needs = needs,
            HasSentinels = sentinels is not null,
            Sentinels = [.. sentinels?.RecentViews() ?? []],
            Cluster = deployment.IsCluster ? deployment.Cluster.Replicas.FindNewestView() : null,
        };
    }

    private IEnumerable<string> FindFailedWrites()
    {
        foreach (var primary in redis.Deployment.Primaries)
        {
            if (primary.FailedVerdict is { } verdict)
            {
                yield return $"Durable writes fail, because they wait for {verdict.DescribeAwaited()}. "
                    + "See docs/guides/runbooks.md, section 'Replica missing'.";
            }
        }
    }
}
