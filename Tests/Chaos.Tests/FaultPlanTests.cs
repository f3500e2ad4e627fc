using AspireRedis.Chaos.Faults;

namespace AspireRedis.Chaos.Tests;

public sealed class FaultPlanTests
{
    private static readonly FaultKind[] s_kinds = Enum.GetValues<FaultKind>();

    [Fact]
    public void Fault_plan_is_determined_by_its_seed()
    {
        Assert.Equal(FaultPlan.Create(7, 100, s_kinds), FaultPlan.Create(7, 100, s_kinds));
        Assert.NotEqual(FaultPlan.Create(7, 100, s_kinds), FaultPlan.Create(8, 100, s_kinds));
        // With the same seed, a short plan must be the same as the beginning of a longer one.
        Assert.Equal(FaultPlan.Create(7, 100, s_kinds).Take(30), FaultPlan.Create(7, 30, s_kinds));
    }

    [Fact]
    public void Fault_plan_uses_every_kind_before_repeating_and_limits_faults_to_ten_seconds()
    {
        var plan = FaultPlan.Create(3, s_kinds.Length * 5, s_kinds);

        Assert.All(plan.Chunk(s_kinds.Length), round => Assert.Equal(s_kinds, round.Select(f => f.Kind).Order()));
        Assert.All(plan, fault => Assert.InRange(fault.Duration, TimeSpan.Zero, TimeSpan.FromSeconds(10)));
    }

    [Fact]
    public void Fault_plan_contains_only_the_requested_fault_kinds()
        => Assert.All(FaultPlan.Create(3, 20, [FaultKind.KillService]), fault => Assert.Equal(FaultKind.KillService, fault.Kind));
}
