using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Common;

[Trait("Speed", "Fast")]
public sealed class LoopTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Work_that_ends_at_once_is_not_repeated_before_the_pause_has_passed(bool fails)
    {
        var clock = new FakeTimeProvider();
        using var stopping = new CancellationTokenSource();
        var repeated = new TaskCompletionSource();
        var runs = 0;

        var loop = Loop.KeepRunningAsync(TimeSpan.FromSeconds(1), clock, WorkAsync, _ => { }, stopping.Token);

        Assert.Equal(1, runs);
        clock.Advance(TimeSpan.FromSeconds(1));
        await repeated.Task.WaitAsync(TimeSpan.FromSeconds(30));
        await loop;

        Task WorkAsync()
        {
            runs++;
            if (runs == 2)
            {
                stopping.Cancel();
                repeated.SetResult();
            }

            return fails ? Task.FromException(new IOException()) : Task.CompletedTask;
        }
    }
}
