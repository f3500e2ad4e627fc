using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks lock nodes, which are healthy if a majority responds. Redlock needs no more.</summary>
internal sealed class LockNodesHealth(RedlockNodesResource locks) : DeploymentHealth(locks)
{
    public override async Task<string?> MissingAsync(CancellationToken cancellationToken)
    {
        var count = (await locks.Probe.ReportAsync(cancellationToken)).Values.Count(report => report is not null);
        return IsMajority(count) ? null : $"Only {count} of {locks.Nodes.Count} lock nodes respond, but Redlock needs a majority";
    }

    public override DeploymentStatus Describe(IReadOnlyDictionary<RedisNode, RedisNodeReport?> reports, ILogger logger)
    {
        var answering = locks.Topology.LockNodes.Count(n => reports[n] is not null);
        return new(
            [ShownProperty.Highlighted("redis.answering", "Nodes that respond", $"{answering} of {Deployment.Nodes.Count}")],
            [],
            IsMajority(answering) ? null : "No majority");
    }

    private bool IsMajority(int count) => count > Deployment.Nodes.Count / 2;
}
