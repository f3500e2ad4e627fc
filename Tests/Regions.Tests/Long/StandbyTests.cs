using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Long;

/// <summary>Tests that the standby adapts to changes in the active region.</summary>
public sealed class StandbyTests : IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private TwoRegions? _regions;

    private TwoRegions Regions => _regions!;

    public async Task InitializeAsync() => _regions = await TwoRegions.StartAsync();

    public async Task DisposeAsync() => await Regions.DisposeAsync();

    [Fact]
    public async Task Standby_region_follows_a_failover_in_the_active_region_and_restores_lost_writes()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        var agent = await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        await a.WriteAsync(100);
        var (primary, replica) = (Regions[TwoRegions.A].Topology.Primary, Regions[TwoRegions.A].Topology.Replicas[0]);

        // From now on, A's replica receives no data, but Sentinel may still promote it.
        await Regions.ExecuteAsync(TwoRegions.A, replica, "CONFIG", "SET", "masterauth", "wrong");
        await Regions.ExecuteAsync(TwoRegions.A, replica, "CLIENT", "KILL", "TYPE", "master");
        await Eventually.TrueAsync(async () => !(await Regions.InfoAsync(TwoRegions.A, replica)).IsLinked, "region A's replica has lost its link");
        var before = a.Acknowledged.Count;
        await a.WriteAsync(50);
        await Eventually.TrueAsync(async () => await LengthAsync(TwoRegions.B, 0) >= a.Acknowledged.Count, "region B has the writes");
        Assert.Equal(before, await LengthAsync(TwoRegions.A, 1));
        Regions[TwoRegions.A][primary].Kill();

        await Regions[TwoRegions.A].WaitForPrimaryOtherThanAsync(primary);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        await a.WriteAsync(20);
        await Eventually.HoldsAsync(
            async () =>
            {
                Assert.Empty(a.Acknowledged.Except(await a.ReadAsync()));
                Assert.Equal(await LengthAsync(TwoRegions.A, 1), await LengthAsync(TwoRegions.B, 0));
                Assert.Equal(await LengthAsync(TwoRegions.A, 1), await LengthAsync(TwoRegions.B, 1));
            },
            "no writes are lost", s_bound);
        Assert.Null(agent.Attention);
        // The lag is rarely zero, because renewals of the write permit are constantly replicated.
        Assert.InRange(agent.LagBytes!.Value, 0, 10_000);
    }

    [Fact]
    public async Task Standby_region_recovers_from_losing_its_agent_and_its_leading_node()
    {
        var first = await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var second = await Regions.StartAgentAsync(TwoRegions.A);
        var a = await Regions.ConnectAsync(TwoRegions.A);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        var epoch = a.Monitor.Current!.Epoch;
        Assert.Equal((true, false), (first.IsWorking, second.IsWorking));

        using var ending = new CancellationTokenSource();
        var refused = 0;
        var writing = Task.Run(async () =>
        {
            while (!ending.IsCancellationRequested)
            {
                try
                {
                    await a.WriteAsync();
                }
                catch (RegionNotActiveException)
                {
                    refused++;
                }
                await Task.Delay(5);
            }
        });
        await first.DisposeAsync();
        await Eventually.TrueAsync(() => second.IsWorking && second.IsActive, "the other agent is active");
        // Waits until the first agent's last write permit has expired.
        await Task.Delay(TimeSpan.FromSeconds(5));
        await ending.CancelAsync();
        await writing;
        Assert.Equal((0, epoch), (refused, a.Monitor.Current!.Epoch));

        Regions[TwoRegions.B][Regions[TwoRegions.B].Topology.Primary].Kill();
        await a.WriteAsync(10);
        await Eventually.TrueAsync(async () => await LengthAsync(TwoRegions.B, 1) == await LengthAsync(TwoRegions.A, 0),
            "region B's other server replicates from region A", s_bound);
        await Regions[TwoRegions.B][Regions[TwoRegions.B].Topology.Primary].StartAsync();
        await Eventually.TrueAsync(async () => await LengthAsync(TwoRegions.B, 0) == await LengthAsync(TwoRegions.A, 0),
            "the restarted server has all writes", s_bound);
    }

    private async Task<long> LengthAsync(string region, int server)
        => (long)(await Regions.ExecuteAsync(region, Regions[region].Topology.Servers[server], "LLEN", RegionClient.List))!;
}
