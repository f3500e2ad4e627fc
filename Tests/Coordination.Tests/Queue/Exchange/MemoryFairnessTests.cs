using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

[Trait("Speed", "Fast")]
public sealed class MemoryFairnessTests : FairnessCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    [Theory]
    [InlineData(5, 11)]
    [InlineData(100, 210)] // A key may start the events of a tenth of a second at once.
    public async Task Tenant_rate_limit_follows_the_fake_clock(double rate, int expected)
    {
        await StartFairAsync(group => group.MaxKeyRate = rate);
        await PublishAsync("ann", 250);

        await _redis.AdvanceAsync(TimeSpan.FromSeconds(2));

        Assert.Equal(expected, CountOf("ann"));
    }

    [Theory]
    [InlineData(RetryScope.FairnessKey)]
    [InlineData(RetryScope.Group)]
    public async Task Tenant_pause_ends_according_to_the_fake_clock(RetryScope scope)
    {
        var delay = TimeSpan.FromSeconds(5);
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new RetryLaterException(delay, scope) : Task.CompletedTask;
        await StartFairAsync(group => group.MaxConcurrency = 1);
        await PublishAsync("ann", 10);

        await _redis.AdvanceAsync(TimeSpan.FromSeconds(4));
        Assert.Single(Deliveries);

        await _redis.AdvanceAsync(TimeSpan.FromSeconds(1));
        Assert.Equal(11, Deliveries.Count);
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override Task SettleAsync() => _redis.WaitUntilIdleAsync();

    protected override async Task SoonAsync(Func<Task> assertions)
    {
        await _redis.AdvanceAsync(TimeSpan.FromSeconds(10));
        await assertions();
    }
}
