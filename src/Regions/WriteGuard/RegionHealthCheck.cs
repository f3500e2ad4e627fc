using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Regions;

/// <summary>
/// Reports which region is active. A standby is healthy. The check fails if no server in the region responds, or if the active region's
/// write permit has expired.
/// </summary>
internal sealed class RegionHealthCheck(RegionMonitor monitor) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        var state = monitor.Current;
        var data = new Dictionary<string, object>
        {
            ["region"] = monitor.Region,
            ["active"] = state?.ActiveRegion ?? "unknown",
            ["epoch"] = $"{state?.Epoch ?? 0}",
            ["acceptsWrites"] = state is { IsActive: true } ? "true" : "false",
        };
        return Task.FromResult(state switch
        {
            null or { IsReached: false, IsActive: false } => Failed("silent", $"No server in region {monitor.Region} responds."),
            { IsActive: true } => HealthCheckResult.Healthy($"Region {monitor.Region} is active.", data),
            { IsStandby: true } => HealthCheckResult.Healthy($"Region {monitor.Region} is a standby; {state.ActiveRegion} is active.", data),
            { ActiveRegion: null } => Failed("never-active", "No region has been active yet."),
            _ => Failed("expired", $"Region {monitor.Region} was last active, but its write permit has expired."),
        });

        HealthCheckResult Failed(string kind, string text)
        {
            var finding = new Finding(FindingSeverity.Failure, "Region", $"region-{kind}:{monitor.Region}", text) { View = "servers" };
            return new(context.Registration.FailureStatus, text, data: new HealthFindings([finding], data));
        }
    }
}
