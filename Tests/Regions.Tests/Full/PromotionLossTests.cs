using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Full;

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
}
