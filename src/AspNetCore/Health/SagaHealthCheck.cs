using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>Reports Degraded while a saga whose steps this service runs, or was the last to run, is stuck or overdue.</summary>
internal static class SagaHealthCheck
{
    public static async Task<HealthCheckResult> CheckAsync(DeploymentRoot root, CancellationToken deadline)
    {
        var ofOwn = SagaWriter.AllOf(root.Store)
            .Where(saga => saga.Definition.Steps.Count > 0)
            .Select(saga => SagaFindings.ExamineAsync(saga, root.Clock.GetUtcNow(), deadline));
        var ofFormer = SagaLayout.OfFormerGroups(root.GroupWatcher.IdleGroups)
            .Select(type => SagaFindings.ExamineAsync(new SagaStore(root.Store, type), deadline));
        var ofTypes = await Task.WhenAll(ofOwn.Concat(ofFormer)).WaitAsync(deadline).ConfigureAwait(false);
        return HealthResults.Of(ofTypes.SelectMany(findings => findings));
    }
}
