namespace AspireRedis.Models.Tests;

/// <summary>Checks <c>region.pml</c>, whose header explains the scenarios and guards.</summary>
[Trait("Speed", "Long")]
public sealed class RegionModelTests
{
    private const string Model = "region.pml";

    [ProgramTheory(RequiredProgram.Spin)]
    [InlineData("SWITCH")]
    [InlineData("PROMOTE")]
    [InlineData("WIPE")]
    [InlineData("RESTART")]
    public async Task Regions_lose_no_data_under_any_delay(string scenario)
    {
        var result = await Spin.CheckAsync(Model, scenario);

        Assert.True(result.Holds, result.Output);
    }

    [ProgramTheory(RequiredProgram.Spin)]
    [InlineData("SWITCH", "NO_CLOSE")]
    [InlineData("SWITCH", "NO_CLOSED_CHECK")]
    [InlineData("SWITCH", "NO_CATCH_UP")]
    [InlineData("SWITCH", "NO_PROMISE_CHECK")]
    [InlineData("SWITCH", "NO_RECORD_CHECK")]
    [InlineData("PROMOTE", "NO_HOLDER_CHECK")]
    [InlineData("PROMOTE", "NO_ABSOLUTE_EXPIRY")]
    [InlineData("PROMOTE", "NO_SYNC_CHECK")]
    [InlineData("PROMOTE", "NO_RECORDED_STAMP_CHECK")]
    [InlineData("WIPE", "NO_EMPTY_CHECK")]
    [InlineData("WIPE", "NO_PROMISE_COPY")]
    [InlineData("RESTART", "NO_WITNESS_STAMP_CHECK")]
    [InlineData("RESTART", "NO_STANDBY_STAMP_CHECK")]
    [InlineData("RESTART", "NO_RUN_ID_CHECK")]
    [InlineData("RESTART", "NO_WRITER_CHECK")]
    [InlineData("RESTART", "NO_PRIMARY_CHECK")]
    [InlineData("RESTART", "NO_PASSWORD_RUN_ID_CHECK")]
    [InlineData("RESTART", "NO_VOLATILE_PASSWORD")]
    public async Task Regions_break_a_guarantee_without_a_guard(string scenario, string guard)
    {
        var result = await Spin.CheckAsync(Model, $"{scenario} {guard}");

        Assert.False(result.Holds, result.Output);
    }
}
