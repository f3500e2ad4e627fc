using System.Text.Json;

namespace AspireRedis.Pages.Tests.Tour;

internal static class DashboardLogs
{
    private const int Warning = 13;

    /// <summary>Returns the warnings and errors that the services have sent to the dashboard.</summary>
    public static async Task<List<string>> ReadWarningsAsync(string dashboard)
    {
        using var http = new HttpClient();
        var answer = await http.GetFromJsonAsync<JsonElement>($"{dashboard}/api/telemetry/logs?limit=10000");
        var entries = answer.GetProperty("data").GetProperty("resourceLogs").EnumerateArray()
            .SelectMany(resource => resource.GetProperty("scopeLogs").EnumerateArray())
            .SelectMany(scope => scope.GetProperty("logRecords").EnumerateArray())
            .ToList();
        Assert.NotEmpty(entries);

        // Kestrel warns if the machine has given it no CPU time for a second, which says nothing about the application.
        return [.. entries
            .Where(entry => entry.GetProperty("severityNumber").GetInt32() >= Warning)
            .Select(entry => entry.GetProperty("body").GetProperty("stringValue").GetString()!)
            .Where(text => !text.Contains("the heartbeat has been running for", StringComparison.Ordinal))
            .Select(text => $"log: {text}")];
    }
}
