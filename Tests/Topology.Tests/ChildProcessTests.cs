using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

public sealed class ChildProcessTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    private string Log => Path.Combine(_directory.Path, "log");

    [Fact]
    public async Task Child_gets_its_arguments_environment_and_directory_and_returns_its_exit_code()
    {
        using var child = ChildProcess.Start(
            "sh",
            ["-c", "echo \"$1|$COLOUR|${HOME-none}|$PWD|$$\"; echo bad >&2; exit 7", "sh", "a b'\"$x"],
            Log,
            _directory.Path,
            new Dictionary<string, string?> { ["COLOUR"] = "red", ["HOME"] = null });
        await child.WaitForExitAsync(TimeSpan.FromSeconds(30));

        Assert.Equal(7, child.ExitCode);
        Assert.Equal($"a b'\"$x|red|none|{_directory.Path}|{child.Id}\nbad\n", child.LogTail());
    }

    [Fact]
    public async Task Stop_terminates_a_frozen_child_and_kills_a_child_that_ignores_SIGTERM()
    {
        using var heeding = ChildProcess.Start("sleep", ["600"], Log);
        heeding.Freeze();
        Assert.True(await heeding.StopAsync(TimeSpan.FromSeconds(30)));
        Assert.Equal(128 + 15, heeding.ExitCode);

        using var deaf = ChildProcess.Start("sh", ["-c", "trap '' TERM; echo ready; exec sleep 600"], Log);
        await Eventually.TrueAsync(() => deaf.LogTail().Contains("ready", StringComparison.Ordinal), "the process ignores SIGTERM");
        Assert.False(await deaf.StopAsync(TimeSpan.FromMilliseconds(200)));
        Assert.Equal(128 + 9, deaf.ExitCode);
    }

    [Fact]
    public async Task Missing_program_is_reported_in_the_child_log()
    {
        using var child = ChildProcess.Start("/no/such/program", [], Log);
        await child.WaitForExitAsync(TimeSpan.FromSeconds(30));

        Assert.Equal(127, child.ExitCode);
        Assert.Contains("/no/such/program", child.LogTail(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Child_dies_with_its_killed_parent_even_when_frozen()
    {
        await using var parent = PuppetProcess.Start("child", [Log]);
        await parent.WaitForOutputAsync("holding");
        var child = int.Parse(parent.Output.Trim().Split(' ')[1], CultureInfo.InvariantCulture);
        Assert.True(ProcessTable.Exists(child));

        parent.Kill();

        await Eventually.TrueAsync(() => !ProcessTable.Exists(child), $"child process {child} has exited");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Killing_or_polling_a_child_that_is_exiting_does_not_deadlock()
    {
        // .NET raises the Exited event on another thread, which holds a lock. This once caused a deadlock with Kill and HasExited.
        var ending = Task.Run(() => Parallel.For(0, 300, i =>
        {
            using var child = ChildProcess.Start("true", [], Log);
            while (i % 2 == 0 && !child.HasExited)
            {
                Thread.Yield();
            }

            child.Kill();
        }));

        await ending.WaitAsync(TimeSpan.FromSeconds(60));
    }

    public void Dispose() => _directory.Dispose();
}
