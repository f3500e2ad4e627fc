using AspireRedis.Coordination;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks lock nodes, which are healthy if a majority has run long enough to vote. Redlock needs no more.</summary>
internal sealed class LockNodesHealth(RedlockNodesResource locks) : DeploymentHealth(locks)
{
    private static readonly double s_minUptimeSeconds = new RedlockOptions().UptimeToVote.TotalSeconds;

    public override async Task<string?> FindProblemAsync(CancellationToken cancellationToken)
    {
        var reports = await locks.Probe.ReportAsync(cancellationToken);
        if (AcceptsDurableWrites(reports))
        {
            return null;
        }

        return $"Only {CountVoters(reports)} of {locks.Nodes.Count} lock nodes respond and have run for {s_minUptimeSeconds} s, "
            + "but Redlock needs a majority";
    }

    public override DeploymentStatus Describe(NodeReports reports)
    {
        var responding = reports.Values.Count(report => report is not null);
        var status = new DeploymentStatus(AcceptsDurableWrites(reports) ? null : "No majority");
        status.Show("redis.answering", "Nodes that respond", $"{responding} of {locks.Nodes.Count}");
        return status;
    }

    protected override bool AcceptsDurableWrites(NodeReports reports) => CountVoters(reports) > locks.Nodes.Count / 2;

    private static int CountVoters(NodeReports reports)
        => reports.Values.Count(report => report?.Reading?.Info.FindNumber("uptime_in_seconds") >= s_minUptimeSeconds);
}
