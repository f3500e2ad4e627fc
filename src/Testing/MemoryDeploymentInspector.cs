using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>Describes memory as a primary that has no replicas and cannot fail.</summary>
internal sealed class MemoryDeploymentInspector : IDeploymentInspector
{
    private static readonly DeploymentStatus s_status = new("memory", [], null, null);

    public FailoverReport? LastFailover => null;

    public Task<DeploymentStatus> DescribeAsync(CancellationToken cancellationToken = default)
    {
        return Task.FromResult(s_status);
    }

    public Task<IReadOnlyList<ShardStatus>> DescribeShardsAsync(CancellationToken cancellationToken = default)
    {
        return Task.FromResult<IReadOnlyList<ShardStatus>>([new(0, null, s_status)]);
    }
}
