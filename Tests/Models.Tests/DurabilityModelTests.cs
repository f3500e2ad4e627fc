namespace AspireRedis.Models.Tests;

/// <summary>Checks <c>Tests/Models/durability.pml</c>, whose first comment explains the variants.</summary>
[Trait("Speed", "Long")]
public sealed class DurabilityModelTests
{
    private const string Model = "durability.pml";

    [ProgramTheory(RequiredProgram.Spin)]
    [InlineData("")]
    [InlineData("ADDRESS")]
    [InlineData("NO_FSYNC")]
    public async Task No_acknowledged_write_is_lost(string defines)
    {
        var result = await Spin.CheckAsync(Model, defines);

        Assert.True(result.Holds, result.Output);
    }

    [ProgramTheory(RequiredProgram.Spin)]
    [InlineData("OLD_POLICY")]
    [InlineData("ADDRESS OLD_POLICY")]
    [InlineData("ADDRESS UNCONFIGURED")]
    [InlineData("NO_CONTACT")]
    [InlineData("NO_OFFSET")]
    [InlineData("EVERYSEC")]
    [InlineData("NO_FSYNC EARLY_REBOOT")]
    [InlineData("UNEQUAL")]
    [InlineData("KEEPS_PRIORITY")]
    public async Task Write_is_lost_without_a_rule_or_a_safe_setting(string defines)
    {
        var result = await Spin.CheckAsync(Model, defines);

        Assert.Contains("hasWrite[primary]", result.Violation, StringComparison.Ordinal);
    }
}
