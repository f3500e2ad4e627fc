using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Specifies how urgent a finding is. The names are stored in the reports of the instances.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<FindingSeverity>))]
internal enum FindingSeverity
{
    /// <summary>The state is intended, or usually passes. Health checks ignore it.</summary>
    Notice,

    /// <summary>An operator should look at it.</summary>
    Warning,

    /// <summary>Work is stuck or lost, or cannot be seen.</summary>
    Failure,
}

/// <summary>A problem that a rule or failing work has found.</summary>
/// <param name="Severity">The severity.</param>
/// <param name="Title">The few words that a row of the dashboard shows.</param>
/// <param name="Key">
/// The identifier of the trouble, such as <c>dead-letters:mails</c>. Of several findings with one key, only the most severe one is shown.
/// </param>
/// <param name="Text">The library's own words, with names and counts. No program reads them.</param>
internal sealed record Finding(FindingSeverity Severity, string Title, string Key, string Text)
{
    /// <summary>Gets the words of the application or of an exception. They can quote data, so the page hides them from viewers.</summary>
    public string? Error { get; init; }

    public string? Remedy { get; init; }

    /// <summary>Gets the anchor of a section in the runbooks; null if there is none.</summary>
    public string? Runbook { get; init; }

    /// <summary>Gets the view of the page that has the details.</summary>
    public string View { get; init; } = "services";

    /// <summary>Gets the parameters that select what the view shows.</summary>
    public Dictionary<string, string> Parameters { get; init; } = [];

    /// <summary>Gets a value indicating whether any reader of Redis can find this, without an instance's settings or memory.</summary>
    public bool IsVisibleInRedis { get; init; }

    [JsonIgnore]
    public string Description => Error is null ? Text : $"{Text.TrimEnd('.')}: {Error}";

    /// <summary>Returns one finding for each key, the most severe ones first. Among equals, the earlier one counts.</summary>
    public static List<Finding> Distinct(IEnumerable<Finding> findings)
        => [.. findings.OrderByDescending(finding => finding.Severity).DistinctBy(finding => finding.Key)];

    /// <summary>Adds the findings that only the instances can know to those of a current reading.</summary>
    /// <remarks>A report is up to five seconds old, so it would still name a problem that an operator has just solved.</remarks>
    public static List<Finding> Merge(IEnumerable<Finding> reported, IEnumerable<Finding> current)
        => Distinct(reported.Where(finding => !finding.IsVisibleInRedis).Concat(current));

    /// <summary>Returns a number with its noun, such as "1 event" or "1,200 events".</summary>
    public static string Count(long number, string noun)
        => FormattableString.Invariant($"{number:N0} {noun}{(number == 1 ? "" : "s")}");

    /// <summary>Returns the <see cref="Error"/> for an exception. Viewers see its type.</summary>
    public static string ErrorOf(Exception failure) => $"{failure.GetType().Name}: {failure.Message}";

    /// <summary>Returns the whole finding, for a log, a health check or a row.</summary>
    public override string ToString()
    {
        string?[] sentences = [Description, Remedy, Runbook is null ? null : $"See docs/guides/runbooks.md#{Runbook}."];
        return string.Join(' ', sentences.OfType<string>());
    }
}
