using System.Text.RegularExpressions;
using AspireRedis.Coordination;

namespace AspireRedis.Harness;

/// <summary>Lets a test assert findings without their wording.</summary>
public static partial class ReportedFindings
{
    /// <summary>Returns a line for each finding of a health check, such as <c>Failure dead-letters:mails (2) #dead-letters</c>.</summary>
    /// <remarks>A line has the severity, the key, the numbers that the text names, and the runbook.</remarks>
    /// <param name="data">The data of the check's result.</param>
    public static string Findings(this IReadOnlyDictionary<string, object> data)
    {
        var findings = (data as HealthFindings)?.Reported ?? [];
        return string.Join('\n', findings.Select(finding => LineOf($"{finding.Severity}", finding.Key, finding.Text, finding.Runbook)));
    }

    /// <summary>Returns the line of <see cref="Findings"/> for the parts of a finding.</summary>
    public static string LineOf(string severity, string key, string text, string? runbook)
    {
        var numbers = Number().Matches(text).Select(match => match.Value);
        return $"{severity} {key} ({string.Join(' ', numbers)}) #{runbook}";
    }

    // Digits within a name or an address are no number.
    [GeneratedRegex(@"(?<=^|\s)\d[\d,]*(?=\.?(\s|$))")]
    private static partial Regex Number();
}
