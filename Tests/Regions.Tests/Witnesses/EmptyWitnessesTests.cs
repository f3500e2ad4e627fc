using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Regions.Tests.Witnesses;

/// <summary>Follows the runbook for replacing witnesses.</summary>
public sealed class EmptyWitnessesTests : OwnRegionsTests
{
    private IEnumerable<RedisProcess> Witnesses => Regions.Witnesses.Topology.LockNodes.Select(node => Regions.Witnesses[node]);

    [Fact]
    public async Task Agents_restore_the_record_of_one_empty_witness_or_of_all()
    {
        await Regions.ActivateAsync();
        await Regions.CreateOperator(B).SwitchAsync(B);
        await Regions.UntilAttachedAsync(active: B, standby: A);

        foreach (var count in new[] { 1, 3 })
        {
            await EmptyAsync(count);
            foreach (var witness in Witnesses)
            {
                await Eventually.HoldsAsync(
                    async () => Assert.StartsWith(
                        $"{B} ", (string?)await witness.ExecuteAsync(default, "GET", "active-region:record"), StringComparison.Ordinal),
                    "the witness names region B",
                    TwoRegions.Bound);
            }
        }

        var b = await Regions.ConnectAsync(B);
        await Eventually.HoldsAsync(() => b.WriteAsync(Durability.Region), "region B continues", TwoRegions.Bound);
    }

    [Fact]
    public async Task Region_that_is_alone_with_empty_witnesses_is_promoted_only_with_consent()
    {
        var (a, _, _) = await Regions.ActivateAsync();
        Regions.Kill(A);
        await EmptyAsync(3);
        var operation = await Regions.UntilLeaseExpiresAsync();

        await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(B));
        await Eventually.HoldsAsync(
            () => operation.PromoteAsync(B, acceptLoss: true), "the old write permit has expired", TwoRegions.Bound);

        var b = await Regions.ConnectAsync(B);
        await SharedRegions.AcceptsAsync(b);
        Assert.Empty(a.Acknowledged.Except(await b.ReadAsync()));
    }

    [Fact]
    public async Task Agents_restore_the_record_only_after_a_forgotten_lease_has_expired()
    {
        var (_, inA, inB) = await Regions.ActivateAsync();
        await inA.DisposeAsync();
        var witnesses = inB.Operator.Witnesses;
        var before = await witnesses.ReadAsync(default);
        var forgotten = await witnesses.LeaseAsync(before.Last!.Value, before.Stamp, default);

        await EmptyAsync(3);

        await UntilAsync(async () => Assert.NotNull((await witnesses.ReadAsync(default)).Last), "the witnesses have a record");
        Assert.InRange(TimeProvider.System.GetTimestamp(), forgotten!.ValidUntil, long.MaxValue);
        Assert.InRange((await witnesses.ReadAsync(default)).PermitExpiry, before.Stamp.Time / 1000, long.MaxValue);
    }

    private Task EmptyAsync(int count)
        => Task.WhenAll(Witnesses.Take(count).Select(witness => witness.FlushAsync()));
}
