using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Tool;

namespace AspireRedis.Regions.Tests;

/// <summary>
/// Tests each guarantee in <c>docs/guides/regions.md</c> once. The test classes in the category Long look for problems
/// that depend on rare timing.
/// </summary>
public sealed class RegionTests(SharedRegions shared) : IClassFixture<SharedRegions>
{
    [Fact]
    public async Task Planned_region_switch_moves_writes_to_the_standby_without_losing_any()
    {
        var (active, standby) = await shared.ReadyAsync();
        using var ending = new CancellationTokenSource();
        var writing = Task.WhenAll(active.WriteUntilAsync(ending.Token), standby.WriteUntilAsync(ending.Token));

        var (exit, result) = await RunAsync("switch");

        Assert.Equal((ExitCode.Success, standby.Region), (exit, result.GetProperty("region").GetString()));
        await SharedRegions.AcceptsAsync(standby);
        await ending.CancelAsync();
        await writing;
        var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => active.WriteAsync());
        Assert.Equal((standby.Region, result.GetProperty("epoch").GetInt64()), (refused.ActiveRegion, refused.Epoch));
        Assert.Empty(shared.Acknowledged.Except(await standby.ReadAsync()));
    }

    [Fact]
    public async Task Planned_region_switch_does_not_start_while_a_Sentinel_is_unavailable()
    {
        var (active, standby) = await shared.ReadyAsync();
        var servers = shared.Regions[active.Region];
        var sentinel = servers[servers.Topology.Sentinels[0]];
        await using var operation = shared.Regions.CreateOperator(standby.Region);
        sentinel.Kill();

        var refused = await Assert.ThrowsAsync<RegionException>(() => operation.SwitchAsync(standby.Region));

        await sentinel.StartAsync();
        Assert.Contains("Start it before the switch", refused.Message, StringComparison.Ordinal);
        Assert.False(refused.IsChanged);
    }

    [Fact]
    public async Task Write_with_Region_durability_is_acknowledged_only_after_reaching_the_standby()
    {
        var (active, standby) = await shared.ReadyAsync();
        for (var i = 0; i < 5; i++)
        {
            await Eventually.HoldsAsync(() => active.WriteAsync(Durability.Region), "a write is acknowledged");
            Assert.Contains(active.Acknowledged.Last(), await shared.Regions.NumbersAsync(standby.Region));
        }

        shared.Regions.CutWayTo(active.Region, true);
        await Assert.ThrowsAsync<NotDurableException>(() => active.WriteAsync(Durability.Region));
        shared.Regions.CutWayTo(active.Region, false);
        await Eventually.HoldsAsync(() => active.WriteAsync(Durability.Region), "a write is acknowledged again");
    }

    [Fact]
    public async Task Acknowledgement_of_the_standby_does_not_replace_that_of_a_local_replica()
    {
        var (active, _) = await shared.ReadyAsync();
        await Eventually.HoldsAsync(() => active.WriteAsync(Durability.Region), "a write is acknowledged");
        var servers = shared.Regions[active.Region];
        var primary = await servers.CurrentPrimaryAsync();
        var replica = servers[servers.Topology.Servers.Single(server => server != primary)];

        replica.Freeze();
        try
        {
            await Assert.ThrowsAsync<NotDurableException>(() => active.WriteAsync(Durability.Replica));
            await Assert.ThrowsAsync<NotDurableException>(() => active.WriteAsync(Durability.Region));
        }
        finally
        {
            replica.Thaw();
        }

        await Eventually.HoldsAsync(() => active.WriteAsync(Durability.Region), "a write is acknowledged again");
    }

    [Fact]
    public async Task Standby_replaces_a_lost_region_and_failback_saves_its_unreplicated_writes()
    {
        var (active, standby) = await shared.ReadyAsync();
        await active.WriteAsync(20);
        var replicated = active.Acknowledged;
        await Eventually.TrueAsync(async () => !replicated.Except(await shared.Regions.NumbersAsync(standby.Region)).Any(),
            "the standby has all writes");
        shared.Regions.CutWayTo(active.Region, true);
        // After the restart, the region's Sentinels may promote a replica. It must have the writes too.
        await active.WriteAsync(10, Durability.Replica);
        var divergent = active.Acknowledged.Except(replicated).ToList();

        shared.Regions.Kill(active.Region);
        await SharedRegions.AcceptsAsync(standby);
        Assert.Empty(replicated.Except(await standby.ReadAsync()));

        shared.Regions.CutWayTo(active.Region, false);
        await shared.Regions.ReviveAsync(active.Region);
        await shared.NeedsOperatorAsync(active);
        await Eventually.HoldsAsync(
            async () =>
            {
                var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => active.WriteAsync());
                Assert.Equal(standby.Region, refused.ActiveRegion);
            },
            "the lost region reports which region is active");
        using var folder = new TemporaryDirectory();
        var file = Path.Combine(folder.Path, "lost.ndjson");
        var (exit, failback) = await RunAsync("failback", "--file", file);
        Assert.Equal(ExitCode.Success, exit);
        var saved = (await File.ReadAllLinesAsync(file)).Select(l => JsonElement.Parse(l).GetProperty("command")
            .Deserialize<string[]>()!).Where(c => c[0] == "RPUSH").Select(c => c[2]);
        // On a busy machine, some of the last writes may reach the standby before its connection is cut.
        var lost = divergent.Except(saved).Except(await standby.ReadAsync()).ToList();
        Assert.True(lost.Count == 0, $"{string.Join(' ', lost)} are lost: {failback}\n{await File.ReadAllTextAsync(file)}");
        await shared.Regions.UntilAttachedAsync(standby.Region, active.Region);
        // A second failback must fail, because the region is already a standby.
        Assert.Equal(ExitCode.Failed, (await RunAsync("failback", active.Region, "--file", $"{file}.2")).Exit);
    }

    [Theory]
    [InlineData("held", false)]
    [InlineData("handed over", true)]
    public async Task Interrupted_region_switch_is_never_left_half_done(
        string step, bool isCompleted)
    {
        var (active, standby) = await shared.ReadyAsync();

        await active.WriteAsync(20);

        await KilledOperator.RunAsync(shared.Regions, step, "switch", standby.Region);

        var written = shared.Acknowledged;
        var next = await shared.ReadyAsync();
        Assert.Equal((isCompleted ? standby : active).Region, next.Active.Region);
        Assert.Empty(written.Except(await next.Active.ReadAsync()));
    }

    [Theory]
    [InlineData("caught up", false)]
    [InlineData("handed over", true)]
    public async Task Switch_whose_operator_stalls_loses_no_write(string step, bool isCompleted)
    {
        var (active, standby) = await shared.ReadyAsync();
        var winner = isCompleted ? standby : active;
        await active.WriteAsync(5);
        await using var stalling = shared.Regions.CreateOperator(standby.Region);
        // The operator continues only after the agents have resolved the switch themselves, and another write was acknowledged.
        stalling.StepDone = done =>
        {
            if (done == step)
            {
                Task.Run(() => SharedRegions.AcceptsAsync(winner)).GetAwaiter().GetResult();
            }
        };

        await Eventually.HoldsAsync(
            async () =>
            {
                var failure = await Assert.ThrowsAsync<RegionException>(() => stalling.SwitchAsync(standby.Region));
                Assert.True(failure.IsChanged, failure.Message);
            },
            "the operator reports that the agents have taken over",
            TwoRegions.Bound);

        var written = shared.Acknowledged;
        var next = await shared.ReadyAsync();
        Assert.Equal(winner.Region, next.Active.Region);
        Assert.Empty(written.Except(await next.Active.ReadAsync()));
    }

    /// <summary>Runs <c>eng/region</c> in this process.</summary>
    private async Task<(int Exit, JsonElement Result)> RunAsync(params string[] arguments)
    {
        var configuration = shared.Regions.ConfigurationFor(TwoRegions.A, SharedRegions.Configure);
        using var output = new StringWriter();
        var exit = await CommandLine.RunAsync(["region", .. arguments, "--json", "--config", configuration], output: output);
        return (exit, JsonElement.Parse(output.ToString()));
    }
}
