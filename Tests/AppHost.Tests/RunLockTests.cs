using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the message when the AppHost is started again while another run uses the same folder.</summary>
public sealed class RunLockTests
{
    [Fact]
    public async Task Second_AppHost_refuses_to_start_while_the_first_is_running()
    {
        using var directory = new TemporaryDirectory();
        await File.WriteAllTextAsync(Path.Combine(directory.Path, "state"), $"running {Environment.ProcessId}\n");
        using var held = new FileStream(Path.Combine(directory.Path, "lock"), FileMode.Create, FileAccess.ReadWrite, FileShare.None);

        // This is the README's command, so the test also fails if Aspire hides the output of the AppHost.
        string[] run = ["run", "--project", "AppHost", "--no-build", "--no-launch-profile", "-c", BuiltProject.Configuration, "--"];
        var start = new ProcessStartInfo(Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") ?? "dotnet",
            [.. run, "--no-dashboard", $"--Redis:Mode={RedisMode.ForModel}", $"--Run:Directory={directory.Path}"])
        {
            WorkingDirectory = Repository.Root,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);

        var second = await Process.RunAndCaptureTextAsync(start, bound.Token);

        Assert.Equal(
            $"AppHost: error: The shop is already running. To stop it, press Ctrl+C in its terminal or run 'kill {Environment.ProcessId}'.",
            second.StandardError.Trim());
    }
}
