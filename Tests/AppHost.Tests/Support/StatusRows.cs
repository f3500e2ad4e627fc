using System.Text.RegularExpressions;
using Aspire.Hosting;
using AspireRedis.Harness;

namespace AspireRedis.AppHost.Tests.Support;

internal static class StatusRows
{
    /// <summary>Waits until a row, as <c>PARENT | HEALTH | FIGURES | LINK</c>, matches a regular expression.</summary>
    public static Task ShowsAsync(this DistributedApplication app, string row, string pattern) => Eventually.HoldsAsync(
        () =>
        {
            Assert.True(app.ResourceNotifications.TryGetCurrentState(row, out var state), "The row does not exist.");
            var shown = state.Snapshot;
            var parent = StartedAppHost.Property(shown, "resource.parentName");
            var figures = StartedAppHost.Property(shown, "resource.source");
            var health = $"{shown.HealthStatus} {shown.HealthReports.Single().Description}".Trim();
            var text = $"{parent} | {health} | {figures} | {shown.Urls.FirstOrDefault()?.Url}";
            Assert.True(Regex.IsMatch(text, pattern), text);
            return Task.CompletedTask;
        },
        $"the row {row} shows {pattern}",
        TimeSpan.FromMinutes(1));
}
