using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Replication;

/// <summary>Tests that the standby adapts to changes in the active region.</summary>
[Trait("Speed", "Long")]
public sealed class StandbyTests : IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private TwoRegions? _regions;

    private TwoRegions Regions => _regions!;

    public async ValueTask InitializeAsync() => _regions = await TwoRegions.StartAsync();

    public async ValueTask DisposeAsync() => await Regions.DisposeAsync();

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
