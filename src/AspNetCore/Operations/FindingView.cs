using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>A finding as the page shows it, with the services whose health checks have reported it.</summary>
internal sealed record FindingView(
    FindingSeverity Severity,
    string Key,
    string Text,
    string? Remedy,
    string? Runbook,
    string? RunbookUrl,
    string View,
    Dictionary<string, string> Parameters,
    string[] Services)
{
    public static FindingView Of(Finding finding, IEnumerable<string> services, Uri? runbooks) => new(
        finding.Severity,
        finding.Key,
        finding.Description,
        finding.Remedy,
        finding.Runbook,
        runbooks is null || finding.Runbook is null ? null : $"{runbooks.OriginalString}#{finding.Runbook}",
        finding.View,
        finding.Parameters,
        [.. services.Distinct().Order(StringComparer.Ordinal)]);
}
