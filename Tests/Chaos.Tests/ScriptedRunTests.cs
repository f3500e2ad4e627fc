using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Faults;
using AspireRedis.Chaos.Load;
using AspireRedis.Chaos.Shop;
using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Chaos.Tests;

/// <summary>Tests the whole shop with a few faults. Use <c>eng/chaos</c> for longer runs.</summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ScriptedRunTests(ITestOutputHelper output)
{
    private const int Seed = 1;

    /// <summary>
    /// Suspends the primary until the Sentinels have replaced it. The clients stay connected to the old primary, and use it again when it
    /// is resumed.
    /// </summary>
    private static readonly Fault s_frozenPrimary = new(FaultKind.FreezePrimaryUnseen, 0, TimeSpan.FromSeconds(5));

    [Fact]
    public async Task Checker_reports_the_loss_of_orders_that_were_not_replicated()
    {
        // The isolated primary accepts orders until the clients discover the new primary. These orders are lost. After a suspension, orders
        // are lost only if the clients reach the old primary before the Sentinels do.
        var result = await RunAsync([new(FaultKind.IsolatePrimary, 0, TimeSpan.FromSeconds(8)), s_frozenPrimary], Durability.Memory);

        Assert.Contains(result.Violations, v => v.Kind == ViolationKind.LostOrder);
        Assert.Contains(result.Violations, v => v.Kind == ViolationKind.CounterWentBack);
    }

    [Fact]
    public async Task Replicated_orders_survive_a_failover()
    {
        var result = await RunAsync(
            [
                s_frozenPrimary,
                new(FaultKind.CutPrimaryFromSentinels, 0, TimeSpan.FromSeconds(5)),
                new(FaultKind.KillService, 0, TimeSpan.FromSeconds(1)),
                new(FaultKind.FillPrimaryDisk, 0, TimeSpan.FromSeconds(3)),
                new(FaultKind.RestartAllNodes, 0, TimeSpan.FromSeconds(0.5)),
            ],
            Durability.Replica);

        Assert.Empty(result.Violations);
        Assert.NotEmpty(result.Acknowledgements);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(8)]
    public async Task Counters_survive_splits_a_quick_restart_and_two_failovers(int partitions)
    {
        var result = await RunAsync(
            [
                new(FaultKind.SplitNetwork, 1, TimeSpan.FromSeconds(3)),
                new(FaultKind.RestartPrimaryAtOnce, 0, TimeSpan.FromSeconds(1.5)),
                new(FaultKind.SplitThenKillPrimary, 2, TimeSpan.FromSeconds(4)),
                new(FaultKind.FailOverTwice, 1, TimeSpan.Zero),
            ],
            Durability.Replica, partitions);

        Assert.Empty(result.Violations);
        Assert.All(result.Observations.Counters, counter => Assert.NotEmpty(counter.Acknowledged));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(8)]
    public async Task Writes_survive_a_quick_restart_and_reboots_without_fsync(int partitions)
    {
        var result = await RunAsync(
            [
                new(FaultKind.RestartPrimaryAtOnce, 0, TimeSpan.FromSeconds(1.5)),
                new(FaultKind.RebootReplica, 0, TimeSpan.FromSeconds(1)),
                new(FaultKind.RebootPrimary, 0, TimeSpan.Zero),
            ],
            Durability.Replica, partitions, AppendFsync.No);

        Assert.Empty(result.Violations);
        Assert.Equal([false, true, true], result.Faults.Select(fault => fault.RemovedBytes > 0));
    }

    [Fact]
    public async Task Checker_reports_the_loss_if_a_primary_without_fsync_reboots_at_once()
    {
        var result = await RunAsync([new(FaultKind.RebootPrimaryAtOnce, 0, TimeSpan.Zero)], Durability.Replica, fsync: AppendFsync.No);

        Assert.Contains(result.Violations, v => v.Kind == ViolationKind.CounterWentBack);
    }

    [Fact]
    public async Task Shop_keeps_its_orders_through_clock_skew_and_the_replacement_of_Sentinels()
    {
        var result = await RunAsync(
            [new(FaultKind.ClockBehind, 0, TimeSpan.FromSeconds(1.5)), new(FaultKind.ReplaceSentinels, 0, TimeSpan.Zero)],
            Durability.Replica);

        Assert.Empty(result.Violations);
    }

    [Fact]
    public async Task No_request_fails_while_services_and_servers_are_restarted_in_turn()
    {
        var result = await RunAsync(
            [new(FaultKind.RollServices, 0, TimeSpan.Zero), new(FaultKind.RollServers, 0, TimeSpan.Zero)], Durability.Replica);

        Assert.Empty(result.Violations);
        Assert.All(result.Faults, roll => Assert.Equal(0, roll.Failed));
        Assert.NotEmpty(result.Acknowledgements);
    }

    [Theory]
    [InlineData(nameof(FaultKind.ClockBehindNaiveConsumer), nameof(ViolationKind.MissingMail))]
    [InlineData(nameof(FaultKind.ReplaceSentinelsWithoutReset), nameof(ViolationKind.NotRecovered))]
    public async Task Checker_detects_earlier_library_bugs_when_they_are_reintroduced(string fault, string violation)
    {
        var result = await RunAsync([new(Enum.Parse<FaultKind>(fault), 0, TimeSpan.FromSeconds(2))], Durability.Replica);

        Assert.Contains(result.Violations, v => v.Kind == Enum.Parse<ViolationKind>(violation));
    }

    [Fact]
    public async Task Orders_survive_shard_failures_on_a_cluster()
    {
        var result = await RunAsync(
            [
                new(FaultKind.IsolatePrimary, 1, TimeSpan.FromSeconds(7)),
                new(FaultKind.CutShortMove, 2, TimeSpan.FromSeconds(1)),
                new(FaultKind.LoseShard, 0, TimeSpan.FromSeconds(1)),
                // Target 4 is the replica of the second shard.
                new(FaultKind.EmptyNode, 4, TimeSpan.FromSeconds(1)),
            ],
            Durability.Replica, partitions: 8);

        Assert.Empty(result.Violations);
        Assert.NotEmpty(result.Acknowledgements);
    }

    private async Task<ChaosResult> RunAsync(
        IReadOnlyList<Fault> plan, Durability durability, int partitions = 1, AppendFsync fsync = AppendFsync.Always)
    {
        using var directory = new TemporaryDirectory();

        // Each server waits for its disk before it replies. If ./test offers a folder in memory, a busy disk cannot stall them.
        var root = Environment.GetEnvironmentVariable("REDIS_TEMP_DIRECTORY");
        var path = root is null ? directory.Path : Directory.CreateDirectory(Path.Combine(root, $"chaos-{Guid.NewGuid():N}")).FullName;
        var topology = partitions > 1 ? ShopTopology.Cluster : ShopTopology.Sentinel;
        var result = await ChaosRun.RunAsync(
            plan, Seed, Customers.DefaultRate, durability, partitions, topology, path, new Silent(), CancellationToken.None, fsync: fsync);
        using var table = new StringWriter();
        Report.ResultTable.Write(table, result);
        output.WriteLine(table.ToString());
        return result;
    }

    private sealed class Silent : IChaosProgress
    {
        public void Begun(int number, Fault fault, string target)
        {
        }

        public void Ended(int number, FaultRecord fault, int acknowledged)
        {
        }

        public void Settling()
        {
        }
    }
}
