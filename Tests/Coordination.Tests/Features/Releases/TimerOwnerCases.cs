using System.Collections.Concurrent;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

[Trait("Speed", "Fast")]
public sealed class MemoryTimerOwnerTests : TimerOwnerCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder)
    {
        base.Connect(builder);
        builder.Services.UseInMemoryRedis(_redis);
    }
}

public sealed class RedisUserTimerOwnerTests(RedisFixture servers) : TimerOwnerCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        await servers.FlushAsync();
        var rules = new RedisAccessRules("shop").Handles("timers", "events:payment-overdue", "events:invoice-overdue");
        ConnectionString = $"{servers.ConnectionString},{await servers.Redis.AddUserAsync(rules)}";
    }
}

/// <summary>Orders and Billing each have a class PaymentOverdue, and use the id of the order as the key of its timer.</summary>
public abstract class TimerOwnerCases : ReleaseHosts
{
    private static readonly TimeSpan s_day = TimeSpan.FromDays(1);

    [Fact]
    public async Task Second_service_cannot_replace_the_timer_of_the_first()
    {
        var orders = await StartAsync("Orders");
        await orders.Store().WriteAsync(tx => tx.Schedule(new OfOrders.PaymentOverdue("1"), TimeSpan.Zero, key: "1"));
        var billing = await StartAsync("Billing");

        for (var call = 0; call < 2; call++)
        {
            var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => ScheduleAsync(billing, new OfBilling.PaymentOverdue("1")));
            Assert.Matches(" Orders .*'payment-overdue'", refusal.Message);
            Assert.Contains("redis.Shares(\"payment-overdue\")", refusal.Message, StringComparison.Ordinal);
        }

        await StartAsync("Orders", redis => redis.AddHandler<OfOrders.PaymentOverdue, Canceller>("timers"));
        await Eventually.HoldsAsync(() => Task.Run(() => Assert.Equal(["1"], Notes)), "the timer of Orders has fired");
    }

    [Theory]
    [InlineData("invoice-overdue")]
    [InlineData("payment-overdue")]
    public async Task Event_with_a_name_is_never_refused_and_blocks_no_earlier_service(string name)
    {
        await ScheduleAsync(await StartAsync("Orders"), new OfOrders.PaymentOverdue("1"));
        var billing = await StartAsync("Billing", redis => redis.ConfigureEvent<OfBilling.PaymentOverdue>(events => events.Name = name));

        Assert.Null(await Record.ExceptionAsync(() => ScheduleAsync(billing, new OfBilling.PaymentOverdue("1"))));

        await ScheduleAsync(await StartAsync("Orders"), new OfOrders.PaymentOverdue("1"));
    }

    [Fact]
    public async Task Service_may_move_its_class_and_services_may_share_one()
    {
        await ScheduleAsync(await StartAsync("Orders"), new OfOrders.PaymentOverdue("1"));
        var moved = new OfBilling.PaymentOverdue("1");

        var afterMove = await Record.ExceptionAsync(async () => await ScheduleAsync(await StartAsync("Orders"), moved));
        var shared = await Record.ExceptionAsync(async () => await ScheduleAsync(await StartAsync("Billing"), moved));

        Assert.Equal((null, null), (afterMove, shared));
    }

    [Fact]
    public async Task Second_service_can_neither_publish_nor_schedule_without_a_key()
    {
        await ScheduleAsync(await StartAsync("Orders"), new OfOrders.PaymentOverdue("1"));
        var billing = await StartAsync("Billing");
        var overdue = new OfBilling.PaymentOverdue("1");

        await Assert.ThrowsAsync<InvalidOperationException>(() => billing.Store().WriteAsync(tx => tx.Publish(overdue)));
        await Assert.ThrowsAsync<InvalidOperationException>(() => billing.Store().WriteAsync(tx => tx.Schedule(overdue, s_day)));
    }

    private static Task ScheduleAsync(IHost host, object timer) => host.Store().WriteAsync(tx => tx.Schedule(timer, s_day, key: "1"));

    private Task<IHost> StartAsync(string service, Action<RedisCoordinationBuilder>? configure = null)
    {
        Service = service;
        return DeployAsync(1, redis =>
        {
            redis.Services.AddSingleton(Notes);
            configure?.Invoke(redis);
        });
    }

    private static class OfOrders
    {
        [RedisName("payment-overdue")]
        public sealed record PaymentOverdue(string OrderId);
    }

    private static class OfBilling
    {
        [RedisName("payment-overdue")]
        public sealed record PaymentOverdue(string OrderId);
    }

    private sealed class Canceller(ConcurrentQueue<string> cancelled) : IEventHandler<OfOrders.PaymentOverdue>
    {
        public Task HandleAsync(OfOrders.PaymentOverdue message, EventContext context, CancellationToken cancellationToken)
        {
            cancelled.Enqueue(message.OrderId);
            return Task.CompletedTask;
        }
    }
}
