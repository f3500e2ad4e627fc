using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Operations;

public sealed class PromotionLossTests : OwnRegionsTests
{
    [Fact]
    public async Task Lagging_standby_region_is_promoted_only_if_the_operator_accepts_data_loss()
    {
        var (a, _, inB) = await Regions.ActivateAsync(Configure);
        var looking = Regions.CreateOperator(B, Configure);

        // The link drops packets, so the standby's connection still seems to be up.
        Regions.CutWayTo(A, true);
        await a.WriteAsync(10);
        await Eventually.TrueAsync(
            async () => !(await looking.StatusAsync()).Standby.IsInSync, "the status shows the lag", TwoRegions.Bound);
        Regions.Kill(A);

        await Eventually.TrueAsync(() => inB.Attention is not null, "the agent leaves the decision to an operator", TwoRegions.Bound);
        var refused = await Assert.ThrowsAsync<RegionException>(() => looking.PromoteAsync(B));
        Assert.Contains("lacks the writes of at least", refused.Message, StringComparison.Ordinal);
        Assert.Equal(A, (await looking.StatusAsync()).ActiveRegion);

        await looking.PromoteAsync(B, acceptLoss: true);
        await SharedRegions.AcceptsAsync(await Regions.ConnectAsync(B));

        static void Configure(RegionOptions options)
        {
            options.PromoteAutomatically = true;
            options.MaxLag = TimeSpan.FromSeconds(1);
        }
    }

    [Fact]
    public async Task Standby_without_its_main_replica_needs_consent_and_that_server_joins_later()
    {
        await Regions.ActivateAsync();
        var head = Regions[B][Regions[B].Topology.Primary];
        Regions.Kill(A);
        head.Kill();
        var operation = await Regions.UntilLeaseExpiresAsync();

        var refused = await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(B));
        Assert.Contains("may have more data", refused.Message, StringComparison.Ordinal);
        await operation.PromoteAsync(B, acceptLoss: true);
        await head.StartAsync();

        var b = await Regions.ConnectAsync(B);
        await Eventually.HoldsAsync(() => b.WriteAsync(Durability.Replica), "the server acknowledges writes", TwoRegions.Bound);
        await Eventually.HoldsAsync(
            async () => Assert.Equal(
                new object[] { "replica-priority", "100" }, await Regions.ExecuteAsync(B, head.Node, "CONFIG", "GET", "replica-priority")),
            "the server is promotable");
        Assert.Empty(b.Acknowledged.Except(await Regions.NumbersAsync(B)));
    }

    [Fact]
    public async Task Former_main_replica_needs_consent_while_its_successor_is_down()
    {
        var (a, _, _) = await Regions.ActivateAsync();
        var former = Regions[B][Regions[B].Topology.Primary];
        former.Kill();
        await Eventually.HoldsAsync(() => a.WriteAsync(Durability.Region), "the successor has a write", TwoRegions.Bound);

        Regions.Kill(A);
        Regions[B][Regions[B].Topology.Replicas[0]].Kill();
        await former.StartAsync();

        var operation = await Regions.UntilLeaseExpiresAsync(options => options.MaxLag = TimeSpan.FromMinutes(5));
        var refused = await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(B));
        Assert.Contains("may have more data", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Lost_region_becomes_a_standby_only_when_all_its_Sentinels_are_back()
    {
        await Regions.ActivateAsync();
        var sentinel = Regions[A][Regions[A].Topology.Sentinels[0]];
        sentinel.Kill();
        Regions.CutFromWitnesses(true);
        var operation = await Regions.UntilLeaseExpiresAsync();
        await operation.PromoteAsync(B);

        Regions.CutFromWitnesses(false);

        await Eventually.TrueAsync(
            () => Regions.Log.Any(line => line.Contains("may still monitor", StringComparison.Ordinal)),
            "the agent names the Sentinel", TwoRegions.Bound);
        Assert.True((await Regions.InfoAsync(A, Regions[A].Topology.Primary)).IsPrimary);
        await sentinel.StartAsync();
        await Regions.UntilAttachedAsync(B, A);
    }
}
