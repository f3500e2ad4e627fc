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
        Finding?[] reported = [redis.Writer.Audit?.Finding, redis.Deployment.AddressWatch?.Finding];
        var problems = reported.OfType<Finding>().ToList();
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
                var text = $"{server.Node} has not reported its state for {age.TotalSeconds:0} s.";
                problems.Add(ServerRule.About($"silent:{server.Node}", text));
            }
            else
            {
                recent.Add(server);
            }
        }

        var findings = ServerRule.Examine(CollectFacts(recent));
        var isUnsupported = findings.Exists(finding => finding.Severity == FindingSeverity.Failure);
        var status = isUnsupported ? HealthStatus.Unhealthy : HealthStatus.Degraded;
        return HealthResults.Of([.. problems, .. findings, .. FindFailedWrites()], status);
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

    private IEnumerable<Finding> FindFailedWrites()
    {
        foreach (var primary in redis.Deployment.Primaries)
        {
            if (primary.FailedVerdict is { } verdict)
            {
                var text = $"Durable writes fail, because they wait for {verdict.DescribeAwaited()}.";
                yield return ServerRule.About("durable-writes", text) with { Runbook = "replica-missing" };
            }
        }
    }
}
