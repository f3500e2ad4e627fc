using AspireRedis.Chaos.Regions.Faults;
using AspireRedis.Harness;

namespace AspireRedis.Chaos.Tests.Full.Regions;

/// <summary>Runs short drills. Use <c>eng/region drill</c> for longer ones.</summary>
[Collection(WholeMachineCollection.Name)]
public sealed class RegionDrillTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void Region_failover_drill_injects_each_kind_of_fault_at_each_step()
    {
        var plan = RegionFault.Plan(seed: 5, count: 8, [RegionFaultKind.KillInSwitch]);

        Assert.Equal(Enumerable.Range(0, 8), plan.Select(f => f.Pick([0, 1, 2, 3, 4, 5, 6, 7])).Order());
        var kinds = Enum.GetValues<RegionFaultKind>();
        Assert.Equal(kinds, RegionFault.Plan(5, kinds.Length, kinds).Select(f => f.Kind).Order());
    }
}
