using System.Collections.ObjectModel;

namespace AspireRedis.Coordination;

/// <summary>The data of a health check's result, which carries its findings to the report of this instance.</summary>
/// <remarks>The findings are no entries of the dictionary, so that the application's response writer needs no further type.</remarks>
internal sealed class HealthFindings : ReadOnlyDictionary<string, object>
{
    private const int MaxDescribed = 10;
    private const int MaxReported = 50;

    /// <param name="findings">The findings. Notices are left out.</param>
    /// <param name="entries">The entries of the dictionary.</param>
    public HealthFindings(IEnumerable<Finding> findings, IDictionary<string, object>? entries = null)
        : base(entries ?? new Dictionary<string, object>())
    {
        var problems = Finding.Distinct(findings.Where(finding => finding.Severity != FindingSeverity.Notice));
        Reported = [.. problems.Take(MaxReported)];
        Description = string.Join(' ', problems.Take(MaxDescribed));
        if (problems.Count > MaxDescribed)
        {
            Description += $" These are {MaxDescribed} of {problems.Count} problems.";
        }
    }

    public Finding[] Reported { get; }

    public string Description { get; }
}
