using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>Reports Degraded while a saga whose steps this service runs is stuck or overdue.</summary>
internal sealed class SagaHealthCheck(RedisStore records, TimeProvider clock)
{
    private static readonly TimeSpan s_overdueAfter = TimeSpan.FromMinutes(15);
    private static readonly SagaStatus[] s_active = [SagaStatus.Running, SagaStatus.Waiting, SagaStatus.Undoing];

    public async Task<HealthCheckResult> CheckAsync(CancellationToken deadline)
    {
        var queries = SagaWriter.AllOf(records)
            .Where(saga => saga.Definition.Steps.Count > 0)
            .Select(saga => ExamineAsync(saga, deadline));
        var ofTypes = await Task.WhenAll(queries).WaitAsync(deadline).ConfigureAwait(false);
        return HealthFindings.ResultOf(ofTypes.SelectMany(findings => findings));
    }

    private async Task<IEnumerable<Finding>> ExamineAsync(SagaWriter saga, CancellationToken cancellationToken)
    {
        var store = saga.Store;
        var stuck = await store.CountAsync(SagaStatus.Stuck, cancellationToken: cancellationToken).ConfigureAwait(false);

        // A saga is overdue if, for example, an operator has deleted its timer or its event.
        var deadline = clock.GetUtcNow() - s_overdueAfter - saga.Definition.Steps.Max(step => step.Options.Timeout);
        var queries = s_active.Select(status => store.CountAsync(status, step: null, deadline, cancellationToken));
        var overdue = await Task.WhenAll(queries).ConfigureAwait(false);
        return WorkflowFindings.Of("saga", store.Type.Name, stuck, overdue.Sum());
    }
}
