using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Regions;

/// <summary>
/// Reports the agent's state. The result is degraded if the agent cannot do its job, or if an operator must solve a
/// problem. It is never unhealthy, because a restart would not help.
/// </summary>
internal sealed class RegionAgentHealthCheck(RegionAgent agent, RegionOptions options) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        var data = new Dictionary<string, object>
        {
            ["region"] = options.Name,
        };
        if (agent.LagBytes is { } bytes)
        {
            data["lagBytes"] = bytes.ToString(CultureInfo.InvariantCulture);
        }

        if (agent.Lag is { } lag)
        {
            data["lagSeconds"] = lag.TotalSeconds.ToString("0.000", CultureInfo.InvariantCulture);
        }

        if (agent.Attention is { } problem)
        {
            return Task.FromResult(Degraded("attention", problem));
        }

        if (agent.Problem is { } reason)
        {
            var failure = $"The agent of {options.Name} cannot do its job: {reason}";
            return Task.FromResult(Degraded("failing", failure));
        }

        var description = agent.IsActive ? $"{options.Name} is active." : $"{options.Name} is a standby.";
        if (!agent.IsWorking)
        {
            description = $"This agent is waiting, because another one manages {options.Name}.";
        }

        return Task.FromResult(HealthCheckResult.Healthy(description, data));

        HealthCheckResult Degraded(string kind, string text)
        {
            var finding = new Finding(FindingSeverity.Warning, "Agent", $"agent-{kind}:{options.Name}", text) { View = "servers" };
            return HealthCheckResult.Degraded(text, data: new HealthFindings([finding], data));
        }
    }
}
