using AspireRedis.Topology;

namespace AspireRedis.Hosting.Health;

/// <summary>Checks the health of a deployment and summarizes its state for the dashboard.</summary>
/// <param name="deployment">The deployment.</param>
internal abstract class DeploymentHealth(RedisDeploymentResource deployment)
{
    public RedisDeploymentResource Deployment { get; } = deployment;

    /// <summary>Checks the whole deployment.</summary>
    /// <returns>Null if the deployment is healthy; otherwise, the first problem found.</returns>
    /// <exception cref="InvalidOperationException">The nodes have no addresses yet.</exception>
    public virtual Task<string?> FindProblemAsync(CancellationToken cancellationToken)
        => Deployment.Probe.FindProblemAsync(cancellationToken);

    /// <summary>Summarizes the reports of the nodes.</summary>
    /// <param name="reports">A report for each node; null for a node that does not respond.</param>
    public abstract DeploymentStatus Describe(NodeReports reports);
}
