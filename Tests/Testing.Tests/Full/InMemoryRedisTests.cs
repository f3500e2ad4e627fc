using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Testing.Tests.Full;

/// <summary>Tests what only memory offers: the fake clock, the wait for work, and provoked faults.</summary>
public sealed class InMemoryRedisTests : TestHosts
{
    private TimeProvider _clock = new FakeTimeProvider();

    private FakeTimeProvider Clock => (FakeTimeProvider)_clock;

    private InMemoryRedis Redis => Get<InMemoryRedis>();

    [Fact]
    public async Task Timer_also_works_with_the_real_clock_but_advancing_it_throws()
    {
        _clock = TimeProvider.System;
        await StartHandlerAsync();

        await Events.ScheduleAsync(new Credited("ann"), TimeSpan.FromMilliseconds(50));

        await Eventually.TrueAsync(() => !Deliveries.IsEmpty, "the event arrives");
        await Assert.ThrowsAsync<InvalidOperationException>(() => Redis.AdvanceAsync(TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public async Task Idle_timeout_names_the_stuck_handler()
    {
        OnEvent = (_, _, token) => Task.Delay(Timeout.Infinite, token);
        await StartHandlerAsync(group => (group.HandlerTimeout, group.MaxDeliveries) = (TimeSpan.FromMinutes(1), 1));
        await Events.PublishAsync(new Credited("ann"));
        await Eventually.TrueAsync(() => !Deliveries.IsEmpty, "the handler runs");
        Redis.IdleTimeout = TimeSpan.FromMilliseconds(50);

        var error = await Assert.ThrowsAsync<TimeoutException>(() => Redis.WaitUntilIdleAsync());
        Clock.Advance(TimeSpan.FromMinutes(1));
        Redis.IdleTimeout = Eventually.DefaultBound;
        await Redis.WaitUntilIdleAsync();

        Assert.Contains($"the group bank of {Stream}", error.Message, StringComparison.Ordinal);
        Assert.Contains("HandlerTimeout", Assert.Single(Redis.DeadLetters()).Reason, StringComparison.Ordinal);
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.AddSingleton(_clock).UseInMemoryRedis();
}
