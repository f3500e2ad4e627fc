using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>Reports Degraded while the stored records do not match the declarations of this instance.</summary>
internal sealed class RecordHealthCheck(RecordMigrations migrations) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        var problems = string.Join(' ', migrations.Unfinished.Select(status => status.Description));
        return Task.FromResult(problems.Length == 0 ? HealthCheckResult.Healthy() : HealthCheckResult.Degraded(problems));
    }
}
