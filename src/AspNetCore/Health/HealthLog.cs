using System.Collections.Concurrent;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AspNetCore;

/// <summary>Logs the result of a health check when it changes. Safe for concurrent use.</summary>
internal sealed class HealthLog(ILogger<HealthLog> logger) : IHealthCheckPublisher
{
    private readonly ConcurrentDictionary<string, string> _findings = new();

    public Task PublishAsync(HealthReport report, CancellationToken cancellationToken)
    {
        foreach (var (name, check) in report.Entries)
        {
            if (check.Status != HealthStatus.Healthy)
            {
                LogIfNew(name, check);
            }
            else if (_findings.TryRemove(name, out _))
            {
                logger.LogInformation("Health check {Check} is healthy again.", name);
            }
        }

        return Task.CompletedTask;
    }

    private void LogIfNew(string name, HealthReportEntry check)
    {
        // A finding stays the same while only its figures change, such as the age of an event.
        var finding = string.Concat($"{check.Status}{check.Description}".Where(char.IsLetter));
        if (_findings.GetValueOrDefault(name) == finding)
        {
            return;
        }

        _findings[name] = finding;
        var level = check.Status == HealthStatus.Unhealthy ? LogLevel.Error : LogLevel.Warning;
        logger.Log(level, check.Exception, "Health check {Check} is {Status}: {Description}", name, check.Status, check.Description);
    }
}
