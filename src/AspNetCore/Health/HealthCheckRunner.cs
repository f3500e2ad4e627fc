using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore;

/// <summary>Runs all health checks of the application for the report of this instance.</summary>
/// <remarks>
/// <see cref="HealthCheckService"/> would log each failed check every time, and wait for a check that hangs.
/// </remarks>
internal sealed class HealthCheckRunner(IServiceScopeFactory scopes, IOptions<HealthCheckServiceOptions> options)
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(5);

    public async Task<IReadOnlyList<FailedCheck>> RunAsync(CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(s_timeout);

        var checks = options.Value.Registrations.Select(check => RunAsync(check, timeout.Token));
        var results = await Task.WhenAll(checks).ConfigureAwait(false);
        return [.. results.OfType<FailedCheck>()];
    }

    private async Task<FailedCheck?> RunAsync(HealthCheckRegistration check, CancellationToken token)
    {
        HealthCheckResult result;
        try
        {
            // A check can also block while it is created or disposed.
            var running = Background.Start(() => Task.Run(RunInScopeAsync, token));
            result = await running.WaitAsync(token).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            var description = token.IsCancellationRequested
                ? "The check did not finish within 5 s."
                : Finding.ErrorOf(e);
            result = new HealthCheckResult(check.FailureStatus, description);
        }

        if (result.Status == HealthStatus.Healthy)
        {
            return null;
        }

        return new FailedCheck(check.Name, result.Description, result.Status == HealthStatus.Unhealthy)
        {
            Findings = (result.Data as HealthFindings)?.Reported,
        };

        async Task<HealthCheckResult> RunInScopeAsync()
        {
            var scope = scopes.CreateAsyncScope();
            await using var disposal = scope.ConfigureAwait(false);
            var context = new HealthCheckContext { Registration = check };
            return await check.Factory(scope.ServiceProvider).CheckHealthAsync(context, token).ConfigureAwait(false);
        }
    }
}
