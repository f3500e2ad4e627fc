using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Hosting.Rows;

/// <summary>A row with live figures on the dashboard's first page. It is not a part of the application model.</summary>
/// <param name="name">The name of the row.</param>
/// <param name="type">The text in the column for the resource type.</param>
/// <param name="icon">The name of the icon.</param>
/// <param name="view">The view of the page for operators that the row links to.</param>
internal abstract class StatusRow(string name, string type, string icon, string view) : Resource(name)
{
    protected static readonly TimeSpan PeakPeriod = TimeSpan.FromSeconds(15);

    private Content? _published;
    private string? _details;

    public bool IsHidden { get; set; }

    protected string Figures { get; set; } = "";

    /// <summary>Gets or sets the reason why the row needs attention; null if there is none.</summary>
    protected string? Problem { get; set; }

    /// <summary>Replaces the figures with an error, because outdated figures would look healthy.</summary>
    public void ShowFailure(string reason)
    {
        Figures = reason;
        Problem = "Unavailable";
        _details = null;
    }

    public async Task PublishAsync(ResourceNotificationService notifications, string parentId, string? pageUrl)
    {
        var content = new Content(Figures, Problem, _details, pageUrl, IsHidden);
        if (content == _published)
        {
            return;
        }

        _published = content;
        var link = new UrlSnapshot("operations", $"{pageUrl}#{view}", IsInternal: false)
        {
            DisplayProperties = new(Problem ?? "Details", 0),
        };

        // The first page takes the colour from the health. It shows any custom state in grey.
        var status = Problem is null ? HealthStatus.Healthy : HealthStatus.Unhealthy;
        var health = new HealthReportSnapshot(type, status, Problem, ExceptionText: _details);
        await notifications.PublishUpdateAsync(this, snapshot => snapshot.WithHealthReports([health]) with
        {
            ResourceType = type,
            IconName = icon,
            IsHidden = IsHidden,
            State = KnownResourceStates.Running,
            Urls = pageUrl is null ? [] : [link],

            // The source is the only property that the first page shows as text.
            Properties = [new("resource.parentName", parentId), new(CustomResourceKnownProperties.Source, Figures)],
        });
    }

    /// <summary>Returns a value as text. Adds the recent peak if that is higher.</summary>
    protected static string WithPeak(long value, long peak) => peak > value ? $"{value} (peak {peak})" : $"{value}";

    /// <summary>Shows the title of the first finding in the row, and all findings in the details of its health.</summary>
    protected void Show(List<Finding> findings)
    {
        Problem = findings.FirstOrDefault()?.Title;
        _details = findings.Count == 0 ? null : string.Join('\n', findings);
    }

    private sealed record Content(string Figures, string? Problem, string? Details, string? PageUrl, bool IsHidden);
}
