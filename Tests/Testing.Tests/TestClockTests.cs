using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

public sealed class TestClockTests : TestHosts
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    [Fact]
    public async Task Test_clock_does_not_advance_while_a_handler_is_working_within_its_timeout()
    {
        var working = new TaskCompletionSource();
        OnEvent = (_, _, token) => working.Task.WaitAsync(TimeSpan.FromSeconds(1), _redis.Clock, token);
        await StartHandlerAsync();
        await Events.PublishAsync(new Credited("ann"));
        _redis.IdleTimeout = TimeSpan.FromMilliseconds(200);

        await Assert.ThrowsAsync<TimeoutException>(() => _redis.AdvanceAsync(TimeSpan.FromMinutes(1)));

        working.SetResult();
    }

    [Fact]
    public async Task Handler_that_has_cancelled_its_delay_is_not_asleep()
    {
        var working = new TaskCompletionSource();
        OnEvent = (_, _, _) =>
        {
            using var cancellation = new CancellationTokenSource();
            _ = Task.Delay(TimeSpan.FromHours(1), _redis.Clock, cancellation.Token);
            cancellation.Cancel();
            return working.Task;
        };
        await StartHandlerAsync();
        await _redis.WaitUntilIdleAsync();
        await Events.PublishAsync(new Credited("ann"));
        _redis.IdleTimeout = TimeSpan.FromMilliseconds(200);

        await Assert.ThrowsAsync<TimeoutException>(() => _redis.WaitUntilIdleAsync());

        working.SetResult();
    }

    [Fact]
    public async Task Waiting_for_idle_includes_the_writes_of_a_handler_that_has_abandoned_a_delay()
    {
        const int Writes = 200;
        OnEvent = async (credited, context, token) =>
        {
            await Task.WhenAny(Task.CompletedTask, Task.Delay(TimeSpan.FromHours(1), _redis.Clock, token));
            if (_redis.Published<Credited>().Count < Writes)
            {
                await context.CommitAsync(tx => tx.Publish(credited), cancellationToken: token);
            }
        };
        await StartHandlerAsync();
        await Events.PublishAsync(new Credited("ann"));

        await _redis.WaitUntilIdleAsync();

        Assert.Equal(Writes, _redis.Published<Credited>().Count);
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
