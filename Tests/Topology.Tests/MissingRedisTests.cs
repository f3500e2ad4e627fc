using System.Reflection;
using AspireRedis.Harness;

namespace AspireRedis.Topology.Tests;

/// <summary>Runs three tests of this project as on a machine without Redis. One needs it itself, and one for its fixture.</summary>
public sealed class MissingRedisTests
{
    [Theory]
    [InlineData(null, "[SKIP]", "Failed:     0, Passed:     1, Skipped:     2")]
    [InlineData("1", "MissingRequirementException : Needs redis-server.", "Failed:     2, Passed:     1, Skipped:     0")]
    public async Task Test_that_needs_Redis_is_skipped_except_in_CI(string? requirePrograms, string notice, string totals)
    {
        using var empty = new TemporaryDirectory();
        var filter = $"{nameof(RedisServerBinaryTests.Redis_binary_is_found_and_reports_its_version)}"
            + $"|{nameof(RedisServerBinaryTests.Error_explains_how_to_install_Redis_when_the_binary_is_missing)}"
            + $"|{nameof(HarnessTests.Single_server_fixture_responds)}";
        string[] arguments = ["test", Assembly.GetExecutingAssembly().Location, "--filter", filter, "--environment", $"PATH={empty.Path}"];
        var environment = new Dictionary<string, string?>
        {
            ["REDIS_SERVER"] = null,
            ["TESTS_REQUIRE_PROGRAMS"] = requirePrograms,
            ["DOTNET_CLI_UI_LANGUAGE"] = "en",
        };

        await using var run = ServiceProcess.Start("dotnet", arguments, environment);

        await run.WaitForOutputAsync(notice);
        await run.WaitForOutputAsync(totals);
    }
}
