using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Reports the alarms of recurring jobs and leader services. The result is degraded at worst, because the service can
/// still respond to requests.
/// </summary>
internal sealed class JobHealthCheck(RegionRole region, JobService jobs) : IHealthCheck
{
    private const int MaxProblems = 10;

    public Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        return Task.FromResult(Check());
    }

    private HealthCheckResult Check()
    {
        if (region.IsStandby)
        {
            return HealthCheckResult.Healthy("This region is a standby, so it runs no jobs.");
        }

        var problems = jobs.Problems;
        return problems.Count == 0
            ? HealthCheckResult.Healthy()
            : HealthCheckResult.Degraded(string.Join(' ', problems.Take(MaxProblems)));
    }
}
