using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Xunit;

namespace AspireRedis.Topology.Tests.Long;

public sealed class ChildProcessTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    private string Log => Path.Combine(_directory.Path, "log");

    public void Dispose() => _directory.Dispose();

    [Fact]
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
}
