using System.Reflection;
using AspireRedis.Harness;
using Xunit;

namespace AspireRedis.Topology.Tests;

/// <summary>Runs two tests of this project as on a machine without Redis. Only one of them needs it.</summary>
public sealed class MissingRedisTests
{
    [Theory]
    [InlineData(null, "Skipped 1 of the tests in Topology.Tests: Needs redis-server. Install it", "Failed:     0, Passed:     1")]
    [InlineData("1", "MissingRequirementException : Needs redis-server.", "Failed:     1, Passed:     1")]
    public async Task Test_that_needs_Redis_is_left_out_except_in_CI(string? requirePrograms, string notice, string totals)
    {
        using var empty = new TemporaryDirectory();
        var filter = $"{nameof(RedisServerBinaryTests.Redis_binary_is_found_and_reports_its_version)}"
            + $"|{nameof(RedisServerBinaryTests.Error_explains_how_to_install_Redis_when_the_binary_is_missing)}";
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
