using AspireRedis.Topology;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks the health of a deployment and summarizes its state for the dashboard.</summary>
/// <param name="deployment">The deployment.</param>
internal abstract class DeploymentHealth(RedisDeploymentResource deployment)
{
    public RedisDeploymentResource Deployment { get; } = deployment;

    /// <summary>Gets or sets a value indicating whether the deployment has been complete since its start.</summary>
    public bool WasComplete { get; set; }

    /// <summary>
    /// Checks the deployment. At its start, it must be complete. Afterwards, it only has to accept durable writes, so that a service can
    /// restart while a node is down.
    /// </summary>
    /// <returns>Null if the deployment is healthy; otherwise, the first problem found.</returns>
    /// <exception cref="InvalidOperationException">The nodes have no addresses yet.</exception>
    public virtual async Task<string?> FindProblemAsync(CancellationToken cancellationToken)
    {
        var reports = await Deployment.Probe.ReportAsync(cancellationToken);
        if (WasComplete && AcceptsDurableWrites(reports))
        {
            return null;
        }

        var problem = Deployment.Probe.FindFirstProblem(reports);
        WasComplete |= problem is null;
        return problem;
    }

    /// <summary>Summarizes the reports of the nodes.</summary>
    /// <param name="reports">A report for each node; null for a node that does not respond.</param>
    public abstract DeploymentStatus Describe(NodeReports reports);

    /// <inheritdoc cref="Describe" path="/param"/>
    protected abstract bool AcceptsDurableWrites(NodeReports reports);
}
