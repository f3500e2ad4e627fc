using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Regions.Tests.Replication;

/// <summary>Tests promotions when only one server of the standby has a write at level Region.</summary>
public sealed class MainReplicaTests : OwnRegionsTests
{
    [Fact]
    public async Task Former_main_replica_with_a_stale_link_is_not_promoted()
    {
        await using var link = new RegionLink();
        var primary = First(A).Node.Address;
        await Regions.StartAgentAsync(A);
        var inB = await Regions.StartAgentAsync(B, options => options[A].Links[$"{primary}"] = $"{link.Add(primary)}");
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(A);
        await inB.DisposeAsync();
        link.Cut();
        First(B).Freeze();
        inB = await Regions.StartAgentAsync(B);
        await UntilAsync(() => a.WriteAsync(Durability.Region), "the successor has a write");
        await inB.DisposeAsync();
        Regions.Kill(A);
        First(B).Thaw();

        var operation = await Regions.UntilLeaseExpiresAsync();
        await UntilAsync(() => operation.PromoteAsync(B), "region B is promoted");

        Assert.True((await Regions.InfoAsync(B, Second(B).Node)).IsPrimary);
    }

    [Fact]
    public async Task Two_restarted_main_replicas_with_the_same_stamp_need_consent()
    {
        var (a, _) = await ActivateWithoutNewStampsAsync();
        First(B).Kill();
        await UntilAsync(() => a.WriteAsync(Durability.Region), "the successor has a write");
        Regions.Kill(A);
        await Second(B).RestartAsync();
        await First(B).StartAsync();
        var operation = await Regions.UntilLeaseExpiresAsync();

        var refused = await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(B));

        Assert.Contains("has also been the main replica", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Agent_completes_a_promotion_only_when_the_chosen_server_is_back()
    {
        var (a, inB) = await ActivateWithoutNewStampsAsync();
        Second(B).Kill();
        await UntilAsync(() => a.WriteAsync(Durability.Region), "the main replica has a write");
        Regions.Kill(A);
        var operation = await Regions.UntilLeaseExpiresAsync();
        await Second(B).StartAsync();

        await InterruptPromotionAsync(operation, First(B).Kill);

        await Eventually.TrueAsync(() => inB.Attention is not null, "the agent asks for an operator", TwoRegions.Bound);
        await First(B).StartAsync();
        var b = await Regions.ConnectAsync(B);
        await SharedRegions.AcceptsAsync(b);
        Assert.Empty(a.Acknowledged.Except(await b.ReadAsync()));
    }

    [Fact]
    public async Task Server_that_restarts_after_its_check_does_not_become_a_primary()
    {
        var (_, inB) = await ActivateWithoutNewStampsAsync();
        await inB.DisposeAsync();
        var operation = await Regions.UntilLeaseExpiresAsync();

        await InterruptPromotionAsync(operation, () => Task.Run(RestartAsync).GetAwaiter().GetResult());

        Assert.False((await Regions.InfoAsync(B, First(B).Node)).IsPrimary);

        async Task RestartAsync()
        {
            await First(B).RestartAsync();
            await UntilAsync(
                async () => Assert.Equal(2, (await operation.Servers(B).ReadServersAsync(default)).Count), "the operator reconnects");
        }
    }

    private static Task InterruptPromotionAsync(RegionOperator operation, Action fault)
    {
        operation.StepDone = step =>
        {
            if (step == PromotionStep.Recorded)
            {
                fault();
            }
        };
        return UntilAsync(
            async () => Assert.True((await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(B))).IsChanged),
            "the promotion is interrupted");
    }

    /// <summary>Extends the time between two stamps, in which region A accepts writes, to the rest of the test.</summary>
    private async Task<(RegionClient Client, RegionAgent InB)> ActivateWithoutNewStampsAsync()
    {
        var (a, inA, inB) = await Regions.ActivateAsync();
        await inA.DisposeAsync();
        await First(A).ExecuteAsync(default, "EXPIRE", WritePermit.Key, "600");
        await Eventually.TrueAsync(
            async () => await Second(B).ExecuteAsync(default, "TTL", WritePermit.Key) is > 60L, "region B has the last stamp");
        return (a, inB);
    }
}
