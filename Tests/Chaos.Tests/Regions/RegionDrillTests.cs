using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Regions;
using AspireRedis.Chaos.Regions.Faults;
using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Chaos.Tests.Regions;

/// <summary>Runs short drills. Use <c>eng/region drill</c> for longer ones.</summary>
[Collection(WholeMachineCollection.Name)]
public sealed class RegionDrillTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    [Fact]
    public void Region_failover_drill_injects_each_kind_of_fault_at_each_step()
    {
        var plan = RegionFault.Plan(seed: 5, count: 8, [RegionFaultKind.KillInSwitch]);

        Assert.Equal(Enumerable.Range(0, 8), plan.Select(f => f.Pick([0, 1, 2, 3, 4, 5, 6, 7])).Order());
        var kinds = Enum.GetValues<RegionFaultKind>();
        Assert.Equal(kinds, RegionFault.Plan(5, kinds.Length, kinds).Select(f => f.Kind).Order());
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Orders_replicated_to_the_standby_region_survive_losing_the_active_region()
    {
        var options = new RegionDrillOptions(Promotions: 1, Switches: 1, Rate: 10, TimeSpan.FromMilliseconds(20), Durability.Region,
            Seed: 1, Json: null);
        var result = await RegionDrill.RunAsync(options, _directory.Path, Console.Out, CancellationToken.None);

        Assert.Empty(result.Violations);
        var switched = Assert.Single(result.Switches);
        Assert.Equal(0, switched.Lost);
        var loss = Assert.Single(result.Losses);
        Assert.Equal((0, 0, true), (loss.LostOrders, loss.StaleAccepted, loss.IsBack));
        Assert.True(result.Acknowledged > 30, $"Only {result.Acknowledged} orders were accepted.");
        Assert.Contains("\"lost_region_level\": 0", result.Json(options), StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Failover_drill_detects_a_demoted_region_that_keeps_accepting_orders()
    {
        var options = new RegionDrillOptions(Promotions: 1, Switches: 0, Rate: 10, TimeSpan.FromMilliseconds(1), Durability.Replica,
            Seed: 1, Json: null)
        {
            WithoutPermissionCheck = true,
        };
        var result = await RegionDrill.RunAsync(options, _directory.Path, Console.Out, CancellationToken.None);

        Assert.True(Assert.Single(result.Losses).StaleAccepted > 0);
        // The stored data must also show the violation, because the failback overwrote orders that customers had placed.
        Assert.Contains(result.Violations, v => v.Kind == ViolationKind.LostOrder);
        Assert.False(result.IsGood);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Orders_survive_when_a_region_freezes_or_loses_contact_with_its_witness_nodes()
    {
        var options = new RegionDrillOptions(Promotions: 0, Switches: 0, Rate: 10, TimeSpan.FromMilliseconds(20), Durability.Replica,
            Seed: 1, Json: null)
        {
            Faults = 2, FaultKinds = [RegionFaultKind.FreezeRegion, RegionFaultKind.CutFromWitnesses],
        };
        var result = await RegionFaultDrill.RunAsync(options, _directory.Path, Console.Out, CancellationToken.None);

        Assert.Empty(result.Violations);
        Assert.Equal(options.FaultKinds, result.Faults.Select(f => f.Kind).Order());
        // In both cases, the other region must have become active.
        Assert.All(result.Faults, f => Assert.NotEqual(f.ActiveBefore, f.ActiveAfter));
        Assert.True(result.Acknowledged > 30, $"Only {result.Acknowledged} orders were accepted.");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Counters_never_go_back_after_a_failover_or_a_power_loss()
    {
        var options = new RegionDrillOptions(Promotions: 0, Switches: 0, Rate: 10, TimeSpan.FromMilliseconds(20), Durability.Replica,
            Seed: 1, Json: null)
        {
            Faults = 2, FaultKinds = [RegionFaultKind.FailOverBehindStandby, RegionFaultKind.PowerLoss],
        };
        var result = await RegionFaultDrill.RunAsync(options, _directory.Path, Console.Out, CancellationToken.None);

        Assert.Empty(result.Violations);
        Assert.Equal(options.FaultKinds, result.Faults.Select(f => f.Kind).Order());
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Backup_of_the_standby_region_restores_a_consistent_shop_into_empty_regions()
    {
        var options = new RegionDrillOptions(Promotions: 0, Switches: 0, Rate: 10, TimeSpan.FromMilliseconds(1), Durability.Replica,
            Seed: 1, Json: null)
        {
            BackupOrders = 200,
        };
        var result = await BackupDrill.RunAsync(options, _directory.Path, Console.Out, CancellationToken.None);

        Assert.Empty(result.Violations);
        Assert.InRange(result.Orders, 200, int.MaxValue);
    }

    public void Dispose() => _directory.Dispose();
}
