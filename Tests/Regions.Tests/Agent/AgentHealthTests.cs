using AspireRedis.Harness;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Regions.Tests.Agent;

/// <summary>Tests that an agent is healthy only while it does its job.</summary>
public sealed class AgentHealthTests : OwnRegionsTests
{
    [Fact]
    public async Task Agent_is_degraded_while_it_cannot_reach_the_witnesses_or_replicate()
    {
        var (_, inA, inB) = await Regions.ActivateAsync();
        await UntilAsync(inA, HealthStatus.Healthy, "is active");
        await UntilAsync(inB, HealthStatus.Healthy, "is a standby");

        Regions.CutWayTo(A, isCut: true);
        await UntilAsync(inB, HealthStatus.Degraded, $"^Warning agent-failing:.*'{A}'");
        Regions.CutWayTo(A, isCut: false);
        Regions.CutFromWitnesses(isCut: true);
        await UntilAsync(inA, HealthStatus.Degraded, "^Warning agent-failing:");
        Regions.CutFromWitnesses(isCut: false);

        await UntilAsync(inA, HealthStatus.Healthy, "is active");
        await UntilAsync(inB, HealthStatus.Healthy, "is a standby");
    }

    [Fact]
    public async Task Waiting_agent_is_healthy_only_if_it_could_take_over()
    {
        await Regions.ActivateAsync();

        var ready = await Regions.StartAgentAsync(A);
        var locked = await Regions.StartAgentAsync(A, options => options[A].ConnectionString += ",password=wrong");

        await UntilAsync(ready, HealthStatus.Healthy, "is waiting");
        await UntilAsync(locked, HealthStatus.Degraded, "^Warning agent-failing:");
    }

    [Fact]
    public async Task Agent_reports_no_problem_if_the_primary_is_demoted_while_its_permit_is_renewed()
    {
        await StartPatientAgentAsync();

        await RunOnPrimaryAsync("CLIENT", "PAUSE", "60000", "WRITE");
        await DemoteDuringRenewalAsync();
        var stamp = await RunOnPrimaryAsync("GET", WritePermit.LastKey);
        await RunOnPrimaryAsync("REPLICAOF", "NO", "ONE");
        await UntilAsync(async () => Assert.NotEqual(stamp, await RunOnPrimaryAsync("GET", WritePermit.LastKey)), "a later check has run");

        Assert.False(HasLoggedRejection());
    }

    [Fact]
    public async Task Agent_reports_a_problem_if_the_primary_is_demoted_in_each_check()
    {
        await StartPatientAgentAsync();
        await RunOnPrimaryAsync("CLIENT", "PAUSE", "60000", "WRITE");

        await Eventually.TrueAsync(
            async () =>
            {
                await DemoteDuringRenewalAsync();
                await RunOnPrimaryAsync("CLIENT", "PAUSE", "60000", "WRITE");
                await RunOnPrimaryAsync("REPLICAOF", "NO", "ONE");
                return HasLoggedRejection();
            },
            "the agent reports the rejection",
            TwoRegions.Bound);
    }

    internal static Task UntilAsync(RegionAgent agent, HealthStatus status, string pattern)
        => Eventually.HoldsAsync(
            async () =>
            {
                var result = await new RegionAgentHealthCheck(agent, new RegionOptions()).CheckHealthAsync(new());
                Assert.Matches(pattern, $"{result.Data.Findings()} {result.Description}");
                Assert.Equal(status, result.Status);
            },
            $"the agent is {status}", TwoRegions.Bound);

    private async Task StartPatientAgentAsync()
    {
        await Regions.StartAgentAsync(A, options =>
        {
            // The tests pause the primary, and the agent's commands must not time out meanwhile.
            options.NodeTimeout = TimeSpan.FromSeconds(10);
            options.LeaseTtl = TimeSpan.FromSeconds(20);
        });
        await UntilAsync(async () => Assert.NotNull(await RunOnPrimaryAsync("GET", WritePermit.Key)), "the primary has a permit");
    }

    /// <summary>Makes the paused primary a replica while the agent waits for it, as a planned switch does.</summary>
    private async Task DemoteDuringRenewalAsync()
    {
        await UntilAsync(async () => Assert.Matches("flags=b .*cmd=eval ", await RunOnPrimaryAsync("CLIENT", "LIST")), "a renewal waits");
        await RunOnPrimaryAsync("CONFIG", "RESETSTAT");
        await RunOnPrimaryAsync("REPLICAOF", "127.0.0.1", "0");
        await RunOnPrimaryAsync("CLIENT", "UNPAUSE");
        await UntilAsync(async () => Assert.Matches("READONLY", await RunOnPrimaryAsync("INFO", "errorstats")), "the renewal is rejected");
    }

    private async Task<string?> RunOnPrimaryAsync(params string[] command) => (string?)await First(A).ExecuteAsync(default, command);

    private bool HasLoggedRejection() => Regions.Log.Any(line => line.Contains("READONLY", StringComparison.Ordinal));
}
