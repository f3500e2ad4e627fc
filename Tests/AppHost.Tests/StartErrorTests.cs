using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the error messages for machines and settings that the AppHost does not support.</summary>
public sealed class StartErrorTests
{
    [Theory]
    [InlineData("redis-server was not found on PATH", "Alternatively, start Docker or Podman.")]
    [InlineData("redis-server was not found on PATH", "set Redis:Mode to auto and start Docker or Podman.", "--Redis:Mode=executable")]
    public async Task Startup_error_is_printed_on_one_line_without_a_stack_trace(
        string beginning, string ending, params string[] arguments)
    {
        using var empty = new TemporaryDirectory();
        var start = new ProcessStartInfo(Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") ?? "dotnet",
            [BuiltProject.Path("AppHost"), .. arguments])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        // The folder is empty, so the AppHost finds neither redis-server nor a container engine.
        start.Environment["PATH"] = empty.Path;
        start.Environment.Remove("REDIS_SERVER");
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);
        var result = await Process.RunAndCaptureTextAsync(start, bound.Token);

        Assert.Equal(1, result.ExitStatus.ExitCode);
        var line = Assert.Single((result.StandardOutput + result.StandardError).Split('\n', StringSplitOptions.RemoveEmptyEntries));
        Assert.StartsWith($"AppHost: error: {beginning}", line, StringComparison.Ordinal);
        Assert.EndsWith(ending, line, StringComparison.Ordinal);
    }
}
