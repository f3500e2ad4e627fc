using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Regions.Tests.Operations;

/// <summary>
/// Kills an operator's process after each step of an operation. The agents or the next operator must then undo or complete the operation.
/// </summary>
[Trait("Speed", "Long")]
public sealed class KilledTests : IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private TwoRegions? _regions;

    private TwoRegions Regions => _regions!;

    public async ValueTask InitializeAsync() => _regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(20));

    public async ValueTask DisposeAsync() => await Regions.DisposeAsync();

    [Fact]
    public async Task Region_switch_is_not_left_half_done_when_its_process_is_killed()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var clients = new Dictionary<string, RegionClient>
        {
            [TwoRegions.A] = await Regions.ConnectAsync(TwoRegions.A),
            [TwoRegions.B] = await Regions.ConnectAsync(TwoRegions.B),
        };
        await Eventually.HoldsAsync(() => clients[TwoRegions.A].WriteAsync(), "region A accepts writes", s_bound);
        using var ending = new CancellationTokenSource();
        var writing = clients.Values.Select(c => c.WriteUntilAsync(ending.Token)).ToList();

        var active = TwoRegions.A;
        foreach (var (step, isHandedOver) in new[]
        {
            ("announced", false), ("forgotten", false), ("held", false), ("caught up", false), ("handed over", true), ("promoted", true),
            ("permitted", true), ("monitored", true),
        })
        {
            var to = Other(active);
            await KilledOperator.RunAsync(Regions, step, "switch", to);
            active = isHandedOver ? to : active;
            var before = clients[active].Acknowledged.Count;
            await Eventually.TrueAsync(() => clients[active].Acknowledged.Count > before, $"{active} accepts writes after {step}", s_bound);
            await Regions.UntilAttachedAsync(active, Other(active));
            await Eventually.HoldsAsync(() => AssertTidyAsync(active), $"all settings are restored after {step}", s_bound);
            var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => clients[Other(active)].WriteAsync());
            Assert.Equal(active, refused.ActiveRegion);
        }
        await ending.CancelAsync();
        await Task.WhenAll(writing);
        Assert.Empty(clients.Values.SelectMany(c => c.Acknowledged).Except(await clients[active].ReadAsync()));
    }

    [Theory]
    [InlineData("leased")]
    [InlineData("recorded")]
    [InlineData("promoted")]
    public async Task Another_region_agent_completes_an_interrupted_promotion(string step)
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await using var first = PuppetProcess.Start(
            "region-agent", [Regions.ConfigurationFor(TwoRegions.B, o => o.PromoteAutomatically = true), step]);
        await Regions.UntilAttachedAsync();
        await Regions.StartAgentAsync(TwoRegions.B, o => o.PromoteAutomatically = true);
        var a = await Regions.ConnectAsync(TwoRegions.A);
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        await UntilInStandbyAsync(a);
        Assert.False(first.HasExited, first.Output);

        Regions.Kill(TwoRegions.A);
        Assert.Equal(PuppetProcess.KilledExitCode, await first.WaitForExitAsync(s_bound));
        await AssertPromotedAsync(b);
        Assert.Empty(a.Acknowledged.Except(await b.ReadAsync()));
    }

    [Theory]
    [InlineData("leased")]
    [InlineData("promoted")]
    public async Task Interrupted_manual_promotion_is_completed_by_the_agent_or_can_be_rerun(string step)
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var b = await Regions.ConnectAsync(TwoRegions.B);
        var looking = Regions.CreateOperator(TwoRegions.B);
        var held = await Assert.ThrowsAsync<RegionException>(() => looking.PromoteAsync(TwoRegions.B));
        Assert.Contains("holds the lease", held.Message, StringComparison.Ordinal);
        Regions.Kill(TwoRegions.A);
        await Eventually.TrueAsync(async () => (await looking.StatusAsync()).LeaseHolder is null, "region A's lease has expired", s_bound);

        await KilledOperator.RunAsync(Regions, step, "promote", TwoRegions.B);
        if (step == "leased")
        {
            // The killed operator had not yet made the promotion final. The agents therefore do nothing, and the next operator starts the
            // promotion again.
            Assert.Equal("a", (await looking.StatusAsync()).ActiveRegion);
            await Assert.ThrowsAsync<RegionNotActiveException>(() => b.WriteAsync());
            await Eventually.HoldsAsync(() => looking.PromoteAsync(TwoRegions.B), "the killed operator's lock has expired", s_bound);
        }
        await AssertPromotedAsync(b);
    }

    [Fact]
    public async Task Interrupted_failback_can_be_rerun_and_keeps_the_unreplicated_writes()
    {
        var agent = await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        await UntilInStandbyAsync(a);
        Regions.CutWayTo(TwoRegions.A, true);
        var before = a.Acknowledged;
        await a.WriteAsync(20);
        var divergent = a.Acknowledged.Except(before).Order(StringComparer.Ordinal).ToArray();
        Regions.Freeze(TwoRegions.A);
        var operation = Regions.CreateOperator(TwoRegions.B);
        await Eventually.TrueAsync(async () => (await operation.StatusAsync()).LeaseHolder is null, "region A's lease has expired", s_bound);
        await operation.PromoteAsync(TwoRegions.B);
        Regions.CutWayTo(TwoRegions.A, false);
        Regions.Thaw(TwoRegions.A);
        await Eventually.TrueAsync(() => agent.Attention is not null, "region A's agent reports that an operator is needed", s_bound);

        using var folder = new TemporaryDirectory();
        foreach (var (step, isKept) in new[] { ("closed", false), ("read", false), ("kept", true), ("following", true) })
        {
            var file = Path.Combine(folder.Path, step);
            await KilledOperator.RunAsync(Regions, step, "failback", TwoRegions.A, file);
            Assert.Equal(isKept, File.Exists(file));
            if (isKept)
            {
                var inFile = (await File.ReadAllLinesAsync(file))
                    .Select(l => JsonElement.Parse(l).GetProperty("command").Deserialize<string[]>()!)
                    .Where(c => c[0] == "RPUSH").Select(c => c[2]).Order(StringComparer.Ordinal);
                Assert.Equal(divergent, inFile);
            }
        }
        await Regions.UntilAttachedAsync(active: TwoRegions.B, standby: TwoRegions.A);
        await Eventually.HoldsAsync(() => operation.SwitchAsync(TwoRegions.A), "the operator can switch to region A", s_bound);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes again", s_bound);
    }

    private Task UntilInStandbyAsync(RegionClient a)
        => Eventually.HoldsAsync(
            async () => Assert.Equal(a.Acknowledged, await Regions.NumbersAsync(TwoRegions.B)),
            "region B has the writes", s_bound);

    private static string Other(string region) => region == TwoRegions.A ? TwoRegions.B : TwoRegions.A;

    /// <summary>Checks that all servers have their normal settings again after an operation.</summary>
    private async Task AssertTidyAsync(string active)
    {
        foreach (var region in new[] { TwoRegions.A, TwoRegions.B })
        {
            foreach (var server in Regions[region].Topology.Servers)
            {
                Assert.Equal("10", await SettingAsync(region, server, "repl-ping-replica-period"));
            }
        }
        await AssertOnlyReplicaIsPromotableAsync(active);
        var status = await Regions.CreateOperator(active).StatusAsync();
        Assert.Equal((active, active), (status.ActiveRegion, status.LeaseHolder));
        Assert.All(status.Regions, r => Assert.Equal(r.Name == active ? 3 : 0, r.SentinelsMonitoring));
    }

    private async Task AssertOnlyReplicaIsPromotableAsync(string region)
    {
        var primary = await Regions[region].CurrentPrimaryAsync();
        foreach (var server in Regions[region].Topology.Servers)
        {
            Assert.Equal(server == primary ? "0" : "100", await SettingAsync(region, server, "replica-priority"));
        }
    }

    private async Task AssertPromotedAsync(RegionClient b)
    {
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        await using var looking = Regions.CreateOperator(TwoRegions.B);
        await Eventually.HoldsAsync(
            async () =>
            {
                var status = await looking.StatusAsync();
                var report = Assert.Single(status.Regions, r => r.Name == "b");
                Assert.Equal(("b", "b", 3), (status.ActiveRegion, status.LeaseHolder, report.SentinelsMonitoring));
                await AssertOnlyReplicaIsPromotableAsync(TwoRegions.B);
            },
            "the promotion is complete", s_bound);
        await Regions[TwoRegions.B].WaitUntilCompleteAsync();
    }

    private async Task<string> SettingAsync(string region, RedisNode server, string name)
        => (string)((object?[])(await Regions.ExecuteAsync(region, server, "CONFIG", "GET", name))!)[1]!;
}
