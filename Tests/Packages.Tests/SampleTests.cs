using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>Runs each sample with real servers, and checks its output and exit code.</summary>
public sealed class SampleTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(2);

    [Fact]
    public async Task Rate_limit_sample_runs()
    {
        var output = await RunAsync("rate-limit", redis.ConnectionString);

        Assert.Equal(Enumerable.Range(1, 5).Select(n => $"Request {n} is permitted."), output.Take(5));
        Assert.Matches("^Request 6 is (refused for [0-9.]+ s|permitted).$", output[5]);
        Assert.Equal(output[5].Contains("refused", StringComparison.Ordinal) ? ["Then it is permitted."] : [], output.Skip(6));
    }

    [Fact]
    public async Task Streams()
    {
        var output = await RunAsync("streams", redis.ConnectionString);

        Assert.Equal("All are handled.", output[^1]);
        Assert.Equal(
            [
                "Handled Bremen, delivery 1.", "Handled Kiel, delivery 2.", "Handled Ulm, delivery 1.", "Kiel failed.",
                "Published Bremen.", "Published Kiel.", "Published Ulm.",
            ],
            output.SkipLast(1).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task History_sample_prints_each_version()
    {
        var output = await RunAsync("history", redis.ConnectionString);

        Assert.Equal(["1: WalletOpened, balance 0", "2: Deposited, balance 10", "3: Deposited, balance 15"], output);
    }

    [Fact]
    public async Task Workflow_sample_runs_each_recipe_to_its_end()
    {
        var output = await RunAsync("sagas", redis.ConnectionString);

        Assert.Equal(["expense: Completed", "subscription: Undone", "book: Completed", "shipment: Completed"], output);
    }

    [Fact]
    public async Task Semaphore()
    {
        // The connection string may also come from the environment.
        var output = await RunAsync("semaphore", [], new Dictionary<string, string?> { ["ConnectionStrings__redis"] = redis.ConnectionString });

        Assert.Equal(7, output.Count);
        Assert.Equal("At most 2 at a time.", output[^1]);
        Assert.All(Enumerable.Range(1, 6), caller => Assert.Single(
            output, line => line == $"Caller {caller} has permit 1." || line == $"Caller {caller} has permit 2."));
    }

    [Fact]
    public async Task Sample_without_Redis_prints_one_line_with_the_address()
    {
        var address = $"127.0.0.1:{Topology.PortAllocator.Next()}";

        var output = await RunAsync("history", [address], environment: null, exitCode: 1);

        Assert.StartsWith($"Redis does not answer at {address}.", Assert.Single(output), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Unknown_sample_prints_the_names_of_all_samples()
    {
        var output = await RunAsync("unknown", [], environment: null, exitCode: 1);

        Assert.Contains("history|rate-limit|semaphore|streams|sagas", Assert.Single(output), StringComparison.Ordinal);
    }

    private static Task<IReadOnlyList<string>> RunAsync(string sample, string connectionString)
        => RunAsync(sample, [connectionString], null);

    private static async Task<IReadOnlyList<string>> RunAsync(
        string sample, string[] arguments, IReadOnlyDictionary<string, string?>? environment, int exitCode = 0)
    {
        await using var process = ServiceProcess.StartDotNet(BuiltProject.Path("samples/Patterns"), environment, [sample, .. arguments]);
        await Eventually.TrueAsync(() => process.HasExited, $"{sample} ends", s_bound);
        Assert.True(process.ExitCode == exitCode, $"{sample} exited with code {process.ExitCode}: {process.Output}");
        return process.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }
}
