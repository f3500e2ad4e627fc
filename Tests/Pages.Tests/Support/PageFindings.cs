using System.Text.Json;
using AspireRedis.Harness;

namespace AspireRedis.Pages.Tests.Support;

/// <summary>Reads the findings of the page, in the form of <see cref="ReportedFindings"/>.</summary>
internal static class PageFindings
{
    public static string Line(this JsonElement finding)
        => ReportedFindings.LineOf(finding.Text("severity")!, finding.Text("key")!, finding.Text("text")!, finding.Text("runbook"));

    public static async Task<List<string>> ListFindingsAsync(this PageHost host)
    {
        var findings = await host.ReadFindingsAsync();
        return findings.ConvertAll(Line);
    }

    /// <summary>Returns all findings, after the service has reported its own.</summary>
    public static async Task<List<JsonElement>> ReadFindingsAsync(this PageHost host, string user = "vic")
    {
        await PageHost.ReportAfterSearchAsync(host.Get<IServiceProvider>());
        var overview = await host.QueryAsync("overview", user);
        var others = await host.QueryAsync("findings", user);
        JsonElement[] all = [.. overview.GetProperty("findings").EnumerateArray(), .. others.GetProperty("items").EnumerateArray()];
        return [.. all.DistinctBy(finding => finding.Text("key"))];
    }
}
