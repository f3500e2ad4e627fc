using System.Collections.ObjectModel;
using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>Carries the findings of a health check to the report of this instance.</summary>
/// <remarks>As the data of a result, it is empty, so that the application's response writer needs to know no further type.</remarks>
internal sealed class HealthFindings(List<Finding> findings) : ReadOnlyDictionary<string, object>(new Dictionary<string, object>())
{
    private const int MaxReported = 50;

    public Finding[] Reported { get; } = [.. findings.Take(MaxReported)];

    /// <summary>Returns Healthy if there are only notices; otherwise, Degraded.</summary>
    public static HealthCheckResult ResultOf(IEnumerable<Finding> findings)
    {
        var problems = Finding.Distinct(findings.Where(finding => finding.Severity != FindingSeverity.Notice));
        var result = DeploymentHealthCheck.ResultOf(problems.Select(problem => problem.ToString()));
        return new HealthCheckResult(result.Status, result.Description, data: new HealthFindings(problems));
    }
}
