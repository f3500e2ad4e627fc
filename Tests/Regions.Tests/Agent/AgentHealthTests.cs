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
        await UntilAsync(inB, HealthStatus.Degraded, "no primary with a write permit that can be reached");
        Regions.CutWayTo(A, isCut: false);
        Regions.CutFromWitnesses(isCut: true);
        await UntilAsync(inA, HealthStatus.Degraded, "cannot do its job");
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
        await UntilAsync(locked, HealthStatus.Degraded, "no server in the region responds");
    }

    [Fact]
    public async Task Agent_reports_no_problem_if_the_primary_is_demoted_while_its_permit_is_renewed()
    {
        var primary = First(A);
        await Regions.StartAgentAsync(A, options =>
        {
            // The paused renewal must not time out.
            options.NodeTimeout = TimeSpan.FromSeconds(10);
            options.LeaseTtl = TimeSpan.FromSeconds(20);
        });
        await UntilAsync(async () => Assert.NotNull(await ReadAsync("GET", WritePermit.Key)), "the primary has a permit");

        // A planned switch also pauses the primary, and then makes it a replica.
        await primary.ExecuteAsync(default, "CLIENT", "PAUSE", "60000", "WRITE");
        await UntilAsync(async () => Assert.Matches("flags=b .*cmd=eval ", await ReadAsync("CLIENT", "LIST")), "a renewal waits");
        await primary.ExecuteAsync(default, "REPLICAOF", "127.0.0.1", "0");
        await primary.ExecuteAsync(default, "CLIENT", "UNPAUSE");
        await UntilAsync(async () => Assert.Matches("READONLY", await ReadAsync("INFO", "errorstats")), "the renewal is rejected");
        var stamp = await ReadAsync("GET", WritePermit.LastKey);
        await primary.ExecuteAsync(default, "REPLICAOF", "NO", "ONE");
        await UntilAsync(async () => Assert.NotEqual(stamp, await ReadAsync("GET", WritePermit.LastKey)), "a later check has run");

        Assert.DoesNotContain(Regions.Log, line => line.Contains("READONLY", StringComparison.Ordinal));

        async Task<string?> ReadAsync(params string[] command) => (string?)await primary.ExecuteAsync(default, command);
    }

    internal static Task UntilAsync(RegionAgent agent, HealthStatus status, string text)
        => Eventually.HoldsAsync(
            async () =>
            {
                var result = await new RegionAgentHealthCheck(agent, new RegionOptions()).CheckHealthAsync(new());
                Assert.Contains(text, result.Description, StringComparison.Ordinal);
                Assert.Equal(status, result.Status);
            },
            $"the agent is {status}", TwoRegions.Bound);
}
