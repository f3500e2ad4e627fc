using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>Turns findings into the result of a health check.</summary>
internal static class HealthResults
{
    /// <summary>Returns Healthy if there are only notices; otherwise, the status.</summary>
    public static HealthCheckResult Of(IEnumerable<Finding> findings, HealthStatus status = HealthStatus.Degraded)
    {
        var data = new HealthFindings(findings);
        return data.Reported is [] ? HealthCheckResult.Healthy() : new HealthCheckResult(status, data.Description, data: data);
    }
}
