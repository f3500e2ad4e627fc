using System.Diagnostics;

namespace AspireRedis.Repository.Tests;

/// <summary>Runs <c>./test</c> with a fake <c>dotnet test</c> that reports one test.</summary>
public sealed class TestScriptTests
{
    // The summary of a real report has the outcome Failed both after a failed test and after a crash.
    private const string Script = """
        dotnet() {
            echo "dotnet $*" >&3
            while [[ $1 != --results-directory ]]; do shift; done
            printf '<UnitTestResult testId="1" outcome="%s" />\n<ResultSummary outcome="%s">\n' "$TEST" "$RUN" >"$2/chosen.trx"
            [[ $RUN == Completed ]]
        }
        export -f dotnet
        ./test --no-build $ARGUMENTS 3>&1 2>&1
        """;

    public TestScriptTests() => Assert.SkipWhen(OperatingSystem.IsWindows(), "Needs bash. On Windows, use WSL.");

    [Fact]
    public async Task Complete_run_passes()
        => Assert.Equal((0, "1 passed, 0 failed"), await RunAsync(testOutcome: "Passed", runOutcome: "Completed"));

    [Fact]
    public async Task Failed_test_counts_once()
        => Assert.Equal((1, "0 passed, 1 failed"), await RunAsync(testOutcome: "Failed", runOutcome: "Failed"));

    [Fact]
    public async Task Crashed_test_host_counts_as_a_failure()
        => Assert.Equal((1, "1 passed, 1 failed"), await RunAsync(testOutcome: "Passed", runOutcome: "Failed"));

    [Fact]
    public async Task Project_and_filter_select_tests_together()
    {
        var (exitCode, lines) = await RunScriptAsync("--project Shop.Tests --filter Refund");

        Assert.Equal(0, exitCode);
        var call = Assert.Single(lines, IsCall).Split(' ');
        Assert.Equal(["Shop.Tests.dll"], call.Where(word => word.EndsWith(".dll", StringComparison.Ordinal)).Select(Path.GetFileName));
        Assert.Contains("Refund", call);
    }

    [Fact]
    public async Task Project_without_fast_tests_runs_its_full_tests()
    {
        var (exitCode, lines) = await RunScriptAsync("--project Packages.Tests");

        Assert.Equal(0, exitCode);
        Assert.Contains("Speed!=Fast&Speed!=Long", Assert.Single(lines, IsCall), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Project_with_only_long_tests_runs_them()
    {
        var (exitCode, lines) = await RunScriptAsync("--project Models.Tests");

        Assert.Equal(0, exitCode);
        Assert.Contains(lines, line => IsCall(line) && line.Contains("Speed=Long", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Unknown_project_is_rejected_with_the_list_of_projects()
    {
        var (exitCode, lines) = await RunScriptAsync("--project Shop");

        Assert.Equal(2, exitCode);
        Assert.Contains(" Shop.Tests ", Assert.Single(lines), StringComparison.Ordinal);
    }

    private static bool IsCall(string line) => line.StartsWith("dotnet test", StringComparison.Ordinal);

    private static async Task<(int ExitCode, string LastLine)> RunAsync(string testOutcome, string runOutcome)
    {
        var (exitCode, lines) = await RunScriptAsync("--filter Any", testOutcome, runOutcome);
        return (exitCode, lines[^1]);
    }

    private static async Task<(int ExitCode, string[] Lines)> RunScriptAsync(
        string arguments, string testOutcome = "Passed", string runOutcome = "Completed")
    {
        var start = new ProcessStartInfo("bash", ["-c", Script])
        {
            WorkingDirectory = SourceTree.Root,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment = { ["TEST"] = testOutcome, ["RUN"] = runOutcome, ["ARGUMENTS"] = arguments },
        };
        using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        var result = await Process.RunAndCaptureTextAsync(start, timeout.Token);
        return (result.ExitStatus.ExitCode, result.StandardOutput.TrimEnd().Split('\n'));
    }
}
