using System.Collections.Concurrent;
using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AspNetCore;

/// <summary>Logs the result of a health check when it changes. Safe for concurrent use.</summary>
internal sealed class HealthLog(ILogger<HealthLog> logger) : IHealthCheckPublisher
{
    // Checks also fail for a moment at the start, and in a planned switchover. That needs no operator.
    private const int FailuresBeforeWarning = 3;

    private readonly ConcurrentDictionary<string, FailedCheck> _findings = new();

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

    /// <summary>Returns a text that stays the same while only figures change, such as the age of an event.</summary>
    private static string Identify(HealthReportEntry check)
    {
        if (check.Data is HealthFindings findings)
        {
            var kinds = findings.Reported.Select(finding => $"{finding.Key} {finding.Severity} {finding.Runbook}");
            return string.Join('\n', kinds.Order(StringComparer.Ordinal));
        }

        // A check of the application has only a description.
        return string.Concat($"{check.Description}".Where(char.IsLetter));
    }

    private void LogIfNew(string name, HealthReportEntry check)
    {
        var earlier = _findings.GetValueOrDefault(name);
        var failures = earlier.Failures + 1;
        var lastingLevel = check.Status == HealthStatus.Unhealthy ? LogLevel.Error : LogLevel.Warning;
        var level = failures < FailuresBeforeWarning ? LogLevel.Information : lastingLevel;

        var text = $"{level} {check.Status} {Identify(check)}";
        _findings[name] = new FailedCheck(text, failures);
        if (text != earlier.Text && logger.IsEnabled(level))
        {
            logger.Log(level, check.Exception, "Health check {Check} is {Status}: {Description}", name, check.Status, check.Description);
        }
    }

    private readonly record struct FailedCheck(string? Text, long Failures);
}
