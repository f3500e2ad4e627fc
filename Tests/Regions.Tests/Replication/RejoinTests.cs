using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Replication;

/// <summary>Tests a former primary that returns after its region has become the standby.</summary>
[Trait("Speed", "Long")]
public sealed class RejoinTests : IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private TwoRegions? _regions;

    private TwoRegions Regions => _regions!;

    public async ValueTask InitializeAsync() => _regions = await TwoRegions.StartAsync();

    public async ValueTask DisposeAsync() => await Regions.DisposeAsync();

    [Fact]
    public async Task Primary_that_died_during_a_region_switch_rejoins_without_an_operator()
    {
        var agent = await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        var former = Regions[TwoRegions.A][Regions[TwoRegions.A].Topology.Primary];
        var operation = Regions.CreateOperator(TwoRegions.B);
        operation.StepDone = step =>
        {
            if (step == "handed over")
            {
                former.Kill();
            }
        };
        await operation.SwitchAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        await Eventually.TrueAsync(
            async () => (await operation.StatusAsync()).Standby.LagBytes is not null, "region A's other server replicates from region B", s_bound);

        await former.StartAsync();
        await Regions.UntilAttachedAsync(active: TwoRegions.B, standby: TwoRegions.A);
        await Eventually.TrueAsync(async () => (await operation.StatusAsync()).Standby.IsInSync, "region A is in sync", s_bound);
        await Eventually.TrueAsync(() => agent.Attention is null, "the agent reports no problem", s_bound);
        Assert.Empty(a.Acknowledged.Concat(b.Acknowledged).Except(await Regions.NumbersAsync(TwoRegions.A)));
    }
}
