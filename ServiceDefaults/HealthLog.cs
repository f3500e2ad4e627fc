using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.ServiceDefaults;

/// <summary>Logs a limited number of failed health checks.</summary>
internal sealed class HealthLog(ILogger<HealthLog> logger, TimeProvider clock)
{
    private readonly ThrottledLogger _checks = new(logger, "failed health checks", clock);

    public void LogFailedChecks(HealthReport report)
    {
        foreach (var (name, check) in report.Entries.Where(entry => entry.Value.Status != HealthStatus.Healthy))
        {
            var level = check.Status == HealthStatus.Unhealthy ? LogLevel.Error : LogLevel.Warning;
            _checks.Log(level, check.Exception, "Health check {Check} is {Status}: {Description}", name, check.Status, check.Description);
        }
    }
}
