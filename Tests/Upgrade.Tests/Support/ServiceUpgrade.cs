using AspireRedis.LocalServers;

namespace AspireRedis.Upgrade.Tests.Support;

/// <summary>Runs the steps of <c>Tests/UpgradeService</c> on one deployment, each with the build of any release.</summary>
/// <param name="name">The name of the deployment in the output.</param>
/// <param name="redis">The deployment.</param>
/// <param name="sql">The connection string of a database that does not exist yet.</param>
/// <param name="output">The output of the test.</param>
internal sealed class ServiceUpgrade(string name, LocalDeployment redis, string sql, ITestOutputHelper output) : IDisposable
{
    private const string RulesPrefix = "rules: ";

    private static readonly TimeSpan s_stepBound = TimeSpan.FromMinutes(5);

    private readonly TemporaryDirectory _notes = new();
    private int _steps;
    private string? _rules;

    /// <summary>Gives the service a Redis user with the rules that one build prints.</summary>
    public async Task ApplyRulesAsync(string build)
    {
        var printed = await RunAsync(build, "rules");
        _rules = printed.Split('\n').Single(line => line.StartsWith(RulesPrefix, StringComparison.Ordinal))[RulesPrefix.Length..];
        await SetUserAsync();
    }

    public Task AddRuleAsync(string rule)
    {
        _rules += $" {rule}";
        return SetUserAsync();
    }

    /// <summary>Kills the service in the middle of its work, adds more work, and then kills and restarts Redis.</summary>
    public async Task WriteAsync(string build)
    {
        await using (var service = Start(build, "begin"))
        {
            await service.WaitForOutputAsync("ready\n", s_stepBound);
            service.Kill();
        }

        await RunAsync(build, "add");
        foreach (var server in redis.Processes.Values)
        {
            server.Kill();
        }

        await redis.StartMissingAsync(CancellationToken.None);
        await redis.WaitUntilCompleteAsync();
        await SetUserAsync();
    }

    /// <summary>Runs a step, and returns its output. The test fails if the step finds a wrong value.</summary>
    public async Task<string> RunAsync(string build, string step)
    {
        await using var service = Start(build, step);
        var exitCode = await service.WaitForExitAsync(s_stepBound);
        var title = $"On the {name}, the step '{step}' of {Path.GetRelativePath(Repository.Root, build)}";
        Assert.True(exitCode == 0, $"{title} has failed:\n{service.Output}");
        output.WriteLine($"{DateTime.UtcNow:mm:ss} {title}: {service.Output.TrimEnd().Split('\n')[^1]}");
        return service.Output;
    }

    public void Dispose() => _notes.Dispose();

    private ServiceProcess Start(string build, string step)
    {
        var environment = new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = _rules is null ? redis.ConnectionString : $"{redis.ConnectionString},user=service,password=secret",
            ["ConnectionStrings__sql"] = sql,
        };
        var notes = Path.Combine(_notes.Path, $"{Interlocked.Increment(ref _steps):D2}-{step}.notes");
        return ServiceProcess.StartDotNet(build, environment, [step, notes]);
    }

    // The servers have no file of users, so they forget the user at a restart.
    private async Task SetUserAsync()
    {
        if (_rules is null)
        {
            return;
        }

        string[] command = ["ACL", "SETUSER", "service", "reset", "on", ">secret", .. _rules.Split(' ')];
        await Task.WhenAll(redis.Processes.Values.Select(server => server.ExecuteAsync(CancellationToken.None, command)));
    }
}
