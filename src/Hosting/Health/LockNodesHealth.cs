using AspireRedis.Topology;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks lock nodes, which are healthy if a majority responds. Redlock needs no more.</summary>
internal sealed class LockNodesHealth(RedlockNodesResource locks) : DeploymentHealth(locks)
{
    public override async Task<string?> FindProblemAsync(CancellationToken cancellationToken)
    {
        var count = CountResponding(await locks.Probe.ReportAsync(cancellationToken));
        if (IsMajority(count))
        {
            return null;
        }

        return $"Only {count} of {locks.Nodes.Count} lock nodes respond, but Redlock needs a majority";
    }

    public override DeploymentStatus Describe(NodeReports reports)
    {
        var count = CountResponding(reports);
        var status = new DeploymentStatus(IsMajority(count) ? null : "No majority");
        status.Show("redis.answering", "Nodes that respond", $"{count} of {locks.Nodes.Count}");
        return status;
    }

    private static int CountResponding(NodeReports reports) => reports.Values.Count(report => report is not null);

    private bool IsMajority(int count) => count > Deployment.Nodes.Count / 2;
}
