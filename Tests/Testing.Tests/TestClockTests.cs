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

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
