using System.Diagnostics;
using Xunit;

namespace AspireRedis.Repository.Tests;

/// <summary>Runs <c>./test</c> with a fake <c>dotnet test</c> that reports one test.</summary>
public sealed class TestScriptTests
{
    // The summary of a real report has the outcome Failed both after a failed test and after a crash.
    private const string Script = """
        dotnet() {
            while [[ $1 != --results-directory ]]; do shift; done
            printf '<UnitTestResult testId="1" outcome="%s" />\n<ResultSummary outcome="%s">\n' "$TEST" "$RUN" >"$2/chosen.trx"
            [[ $RUN == Completed ]]
        }
        export -f dotnet
        ./test --no-build --filter Any
        """;

    [BashFact]
    public async Task Complete_run_passes()
        => Assert.Equal((0, "1 passed, 0 failed"), await RunAsync(testOutcome: "Passed", runOutcome: "Completed"));

    [BashFact]
    public async Task Failed_test_counts_once()
        => Assert.Equal((1, "0 passed, 1 failed"), await RunAsync(testOutcome: "Failed", runOutcome: "Failed"));

    [BashFact]
    public async Task Crashed_test_host_counts_as_a_failure()
        => Assert.Equal((1, "1 passed, 1 failed"), await RunAsync(testOutcome: "Passed", runOutcome: "Failed"));

    private static async Task<(int ExitCode, string LastLine)> RunAsync(string testOutcome, string runOutcome)
    {
        var start = new ProcessStartInfo("bash", ["-c", Script])
        {
            WorkingDirectory = SourceTree.Root,
            RedirectStandardOutput = true,
            Environment = { ["TEST"] = testOutcome, ["RUN"] = runOutcome },
        };
        using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        using var process = Process.Start(start)!;
        var output = await process.StandardOutput.ReadToEndAsync(timeout.Token);
        await process.WaitForExitAsync(timeout.Token);
        return (process.ExitCode, output.TrimEnd().Split('\n')[^1]);
    }

    [AttributeUsage(AttributeTargets.Method)]
    private sealed class BashFactAttribute : FactAttribute
    {
        public override string? Skip => OperatingSystem.IsWindows() ? "Needs bash. On Windows, use WSL." : null;
    }
}
