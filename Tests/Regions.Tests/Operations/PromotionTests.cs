using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Operations;

/// <summary>Tests promotions after the loss of the active region.</summary>
[Trait("Speed", "Long")]
public sealed class PromotionTests : IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private TwoRegions? _regions;

    private TwoRegions Regions => _regions!;

    public async ValueTask InitializeAsync() => _regions = await TwoRegions.StartAsync();

    public async ValueTask DisposeAsync() => await Regions.DisposeAsync();

    [Fact]
    public async Task Standby_is_promoted_when_the_active_region_dies_and_the_old_one_is_fenced()
    {
        var agent = await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B, o => o.PromoteAutomatically = true);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => b.WriteAsync());
        Assert.Equal("a", refused.ActiveRegion);
        await a.WriteAsync(200);
        await Eventually.TrueAsync(async () => (await Regions.NumbersAsync(TwoRegions.B)).Length >= 201, "region B has the writes");

        var lost = Stopwatch.StartNew();
        Regions.Kill(TwoRegions.A);
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        Console.WriteLine($"From the loss of A to the first write in B: {lost.Elapsed.TotalSeconds:0.00} s");
        Assert.Empty(a.Acknowledged.Except(await b.ReadAsync()));

        // Region A returns with its old data. It must not accept writes or change region B's data.
        await b.WriteAsync(100);
        await Regions.ReviveAsync(TwoRegions.A);
        for (var i = 0; i < 20; i++)
        {
            await Assert.ThrowsAnyAsync<Exception>(() => a.WriteAsync());
        }
        await Eventually.TrueAsync(() => agent.Attention is not null, "region A's agent reports that an operator is needed, because the servers have lost their replication history");
        // A's Sentinels still list B's main replica as a replica of A. If they could log in, they would make it replicate from A again
        // after 10 s.
        await Task.Delay(TimeSpan.FromSeconds(15));
        Assert.Empty(b.Acknowledged.Except(await b.ReadAsync()));
        Assert.Empty(a.Acknowledged.Except(await b.ReadAsync()));
        // A does not replicate from B yet, but A can read from the witnesses that B is active.
        var named = await Assert.ThrowsAsync<RegionNotActiveException>(() => a.WriteAsync());
        Assert.Equal(("b", b.Monitor.Current!.Epoch), (named.ActiveRegion, named.Epoch));

        // B's servers must keep their roles after a restart. Without CONFIG REWRITE, B's main replica would replicate from A again.
        Regions.Kill(TwoRegions.B);
        await Regions.ReviveAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        Assert.Empty(b.Acknowledged.Except(await b.ReadAsync()));
    }

    [Fact]
    public async Task Frozen_region_rejects_writes_and_becomes_the_standby_when_it_resumes()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B, o => o.PromoteAutomatically = true);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        await a.WriteAsync(50);
        await Eventually.TrueAsync(async () => (await Regions.NumbersAsync(TwoRegions.B)).Length >= a.Acknowledged.Count, "region B has the writes");

        Regions.Freeze(TwoRegions.A);
        // The suspended servers do not read these writes yet, so the writes wait in their sockets.
        var queued = Enumerable.Range(0, 20).Select(_ => a.WriteAsync()).ToList();
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        using var ending = new CancellationTokenSource();
        var writing = a.WriteUntilAsync(ending.Token);
        var before = a.Acknowledged.Count;
        Regions.Thaw(TwoRegions.A);
        await Regions.UntilAttachedAsync(active: TwoRegions.B, standby: TwoRegions.A);
        await ending.CancelAsync();
        await writing;
        foreach (var write in queued)
        {
            await Assert.ThrowsAnyAsync<Exception>(() => write);
        }
        Assert.Equal(before, a.Acknowledged.Count);
        await b.WriteAsync(50);
        Assert.Empty(a.Acknowledged.Concat(b.Acknowledged).Except(await b.ReadAsync()));
        var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => a.WriteAsync());
        Assert.Equal("b", refused.ActiveRegion);
    }

    [Fact]
    public async Task Region_cut_off_from_the_witness_nodes_stops_writing_when_its_lease_expires()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        var standby = await Regions.StartAgentAsync(TwoRegions.B, o => o.PromoteAutomatically = true);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);

        var cut = Stopwatch.StartNew();
        Regions.CutFromWitnesses(true);
        var lastAccepted = TimeSpan.Zero;
        RegionNotActiveException? refused = null;
        await Eventually.HoldsAsync(
            async () => refused = await Assert.ThrowsAsync<RegionNotActiveException>(async () =>
            {
                // Measures the time before the write. Otherwise, a delay in the test could make an accepted write appear to be late.
                var began = cut.Elapsed;
                await a.WriteAsync();
                lastAccepted = began;
            }),
            "A refuses", s_bound);
        Assert.InRange(lastAccepted.TotalSeconds, 0, 4.5);
        Assert.Equal("a", refused!.ActiveRegion);
        // B can still reach A, so A is not lost, and B must not be promoted.
        await Task.Delay(TimeSpan.FromSeconds(6));
        Assert.False(standby.IsActive);
        Assert.Equal("a", (await Regions.CreateOperator(TwoRegions.B).StatusAsync()).ActiveRegion);

        Regions.CutFromWitnesses(false);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes again", s_bound);
        Assert.Empty(a.Acknowledged.Except(await a.ReadAsync()));
    }

    [Fact]
    public async Task Isolated_region_rejoins_as_the_standby_even_if_keys_expired_meanwhile()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        var former = Regions[TwoRegions.A].Topology.Primary;
        // These keys expire at about the same time as the write permit, or later.
        for (var i = 0; i < 200; i++)
        {
            await Regions.ExecuteAsync(TwoRegions.A, former, "SET", $"brief:{i}", "x", "PX", 3000 + (i * 50));
        }
        Regions.CutFromWitnesses(true);
        var operation = Regions.CreateOperator(TwoRegions.B);
        await Eventually.TrueAsync(async () => (await operation.StatusAsync()).LeaseHolder is null, "region A's lease has expired", s_bound);
        await operation.PromoteAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        await Eventually.TrueAsync(
            async () => await Regions.ExecuteAsync(TwoRegions.A, former, "DBSIZE") is long and < 100, "most keys in region A have expired", s_bound);

        Regions.CutFromWitnesses(false);
        await Regions.UntilAttachedAsync(active: TwoRegions.B, standby: TwoRegions.A);
        Assert.Empty(a.Acknowledged.Concat(b.Acknowledged).Except(await b.ReadAsync()));
    }

    [Fact]
    public async Task Services_in_a_promoted_region_can_write_before_Sentinels_report_its_primary()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        Regions.Kill(TwoRegions.A);
        var operation = Regions.CreateOperator(TwoRegions.B);
        await Eventually.TrueAsync(async () => (await operation.StatusAsync()).LeaseHolder is null, "region A's lease has expired", s_bound);

        var sentinels = Regions[TwoRegions.B].Topology.Sentinels.Select(s => Regions[TwoRegions.B][s]).ToList();
        sentinels.ForEach(s => s.Freeze());
        var promoting = operation.PromoteAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        sentinels.ForEach(s => s.Thaw());
        await promoting;
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B still accepts writes", s_bound);
        Assert.Empty(b.Acknowledged.Except(await b.ReadAsync()));
    }
}
