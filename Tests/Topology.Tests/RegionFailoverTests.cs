using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

/// <summary>
/// Tests a failover in the active region. After the failover, the standby does not replicate until it receives the new primary's address.
/// </summary>
[Trait("Speed", "Long")]
public sealed class RegionFailoverTests(RegionsFixture fixture) : IClassFixture<RegionsFixture>
{
    private LocalRegions Regions => fixture.Regions;

    private RedisProcess Head => Regions.Standby[Regions.Standby.Topology.Primary];

    [Fact]
    public async Task Active_region_fails_over_and_its_Sentinels_cannot_log_in_to_the_standby()
    {
        var (active, standby) = (Regions.Active, Regions.Standby);
        // Every 10 s, the Sentinels read the list of replicas from the primary, and then try to connect to the standby's main replica.
        await Eventually.TrueAsync(
            async () => ((object?[])(await active[active.Topology.Sentinels[0]].ExecuteAsync(default, "SENTINEL", "REPLICAS", "us"))!)
                .Cast<object?[]>().Any(r => r.Contains($"{Head.Node.Address}")),
            "the active region's Sentinels list the main replica");
        await Eventually.TrueAsync(
            async () => ((object?[])(await Head.ExecuteAsync(default, "ACL", "LOG"))!)
                .Cast<object?[]>().Any(e => e.Contains("auth") && e.Contains("sentinel")),
            "the main replica has rejected the Sentinels");

        var first = await active.CurrentPrimaryAsync();
        active[first].Kill();
        await active.WaitForPrimaryOtherThanAsync(first);
        await active[first].StartAsync();
        await active.WaitUntilCompleteAsync();
        // The main replica must still be a replica. There is no agent that could tell it to replicate from the new primary, and the active
        // region's Sentinels cannot log in.
        Assert.Equal("slave", ((object?[])(await Head.ExecuteAsync(default, "ROLE"))!)[0]);
        Assert.All((await new RedisTopologyProbe(standby.Topology).ReportAsync(default, standby.Topology.Sentinels)).Values,
            report => Assert.True(report!.IsIdle));
    }
}
