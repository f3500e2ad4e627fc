using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>Reports Degraded while a process whose steps this service runs is stuck or overdue.</summary>
internal sealed class ProcessHealthCheck(ProcessClient processes, TimeProvider clock)
{
    private static readonly TimeSpan s_overdueAfter = TimeSpan.FromMinutes(15);
    private static readonly ProcessStatus[] s_active = [ProcessStatus.Running, ProcessStatus.Waiting, ProcessStatus.Undoing];

    public async Task<HealthCheckResult> CheckAsync(CancellationToken deadline)
    {
        var queries = processes.All
            .Where(process => process.Definition.Steps.Count > 0)
            .Select(process => FindProblemAsync(process, deadline));
        var problems = await Task.WhenAll(queries).WaitAsync(deadline).ConfigureAwait(false);
        return DeploymentHealthCheck.ResultOf(problems.OfType<string>());
    }

    private async Task<string?> FindProblemAsync(ProcessWriter process, CancellationToken cancellationToken)
    {
        var store = process.Store;
        var stuck = await store.CountAsync(ProcessStatus.Stuck, cancellationToken: cancellationToken).ConfigureAwait(false);

        // A process is overdue if, for example, an operator has deleted its timer or its event.
        var deadline = clock.GetUtcNow() - s_overdueAfter - process.Definition.Steps.Max(step => step.Options.Timeout);
        var queries = s_active.Select(status => store.CountAsync(status, step: null, deadline, cancellationToken));
        var overdue = await Task.WhenAll(queries).ConfigureAwait(false);
        if (stuck + overdue.Sum() == 0)
        {
            return null;
        }

        return $"Processes of the type '{store.Type.Name}' cannot continue: {stuck} stuck, {overdue.Sum()} overdue.";
    }
}
