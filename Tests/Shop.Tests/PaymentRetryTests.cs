using System.Collections.Concurrent;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.Orders.Settling;
using AspireRedis.Shop.Tests.Support;
using AspireRedis.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Shop.Tests;

/// <summary>Tests Orders.Api with a payment gateway that fails at first.</summary>
public sealed class PaymentRetryTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Gateway_gets_the_same_idempotency_key_at_each_attempt()
    {
        var gateway = new FailingOnceGateway();
        await using var service = await StartAsync(gateway);
        string[] customers = ["ann", "bob"];

        foreach (var customer in customers)
        {
            await PlaceAsync(service, customer);
        }

        var keys = customers.Select(customer => gateway.Attempts.Where(a => a.Customer == customer).Select(a => a.Key).ToList()).ToList();
        Assert.All(keys, attempts => Assert.True(attempts.Count >= 2 && attempts.Distinct().Count() == 1, string.Join(", ", attempts)));
        Assert.NotEqual(keys[0][0], keys[1][0]);
    }

    [Fact]
    public async Task Cancellation_is_scheduled_if_the_gateway_fails()
    {
        await using var service = await StartAsync(new FailingOnceGateway());
        var orderId = await PlaceAsync(service, "cyd");

        // The first attempt has failed and scheduled the cancellation. The second one has confirmed the order.
        const string Schedule = "events:payment-result:schedule";
        var due = await service.Services.GetRequiredService<RedisDeployment>().RunAsync(
            Schedule, database => database.SortedSetScoreAsync(Schedule, $"{orderId}-timeout"), repeatable: true, default);
        var remaining = DateTimeOffset.FromUnixTimeMilliseconds((long)due!) - DateTimeOffset.UtcNow;
        Assert.InRange(remaining, TimeSpan.Zero, TimeSpan.FromMinutes(15));
    }

    [Fact]
    public async Task Late_payment_is_refunded_with_the_same_idempotency_key_at_each_attempt()
    {
        var gateway = new FailingOnceGateway();
        await using var service = await StartAsync(gateway);
        var orderId = await PlaceAsync(service, "dan");
        await service.Services.GetRequiredService<RedisDeployment>().RunAsync(
            "order", database => database.HashSetAsync($"order:{{{orderId}}}", "status", "cancelled"), repeatable: true, default);

        await service.Services.GetRequiredService<StreamProducer>().AppendAsync(Topics.PaymentResult, new PaymentResult(orderId, true));
        await WaitForStatusAsync(service, orderId, OrderStatus.Refunded);

        Assert.Equal([$"{orderId}-refund", $"{orderId}-refund"], gateway.Refunds);
    }

    private Task<HostedService> StartAsync(IPaymentGateway gateway)
    {
        var environment = ShopServices.OfInstance(
            ShopServices.Environment(redis.ConnectionString, [], [], Path.GetTempPath()), ShopSystem.OrdersApi, ShopServices.NewUrl());
        environment["Orders__Durability"] = "Memory";
        return HostedService.StartAsync(ShopSystem.OrdersApi, environment,
            host => host.ConfigureTestServices(services => services.AddSingleton(gateway)));
    }

    /// <summary>Places an order without a reservation, and waits until it is paid.</summary>
    private static async Task<string> PlaceAsync(HostedService service, string customer)
    {
        var order = new Orders.Order(OrderId.New(), customer, "a@example.org", [new("mug", 1, 1)], DateTimeOffset.UtcNow);
        Assert.Equal(PlaceOutcome.Placed, await service.Services.GetRequiredService<OrderStore>()
            .PlaceAsync(order, null, receipts: [], Durability.Memory, default));
        await WaitForStatusAsync(service, order.OrderId, OrderStatus.Confirmed);
        return order.OrderId;
    }

    private static Task WaitForStatusAsync(HostedService service, string orderId, OrderStatus status)
        => Eventually.TrueAsync(
            async () => (await service.Services.GetRequiredService<OrderStore>().FindAsync(orderId, default))!.Status == status,
            $"order {orderId} is {status}", ShopSystem.LongBound);

    /// <summary>Charges each customer in the first attempt, but throws an exception as if the response were lost.</summary>
    private sealed class FailingOnceGateway : IPaymentGateway
    {
        public ConcurrentQueue<(string Customer, string Key)> Attempts { get; } = [];

        public ConcurrentQueue<string> Refunds { get; } = [];

        public Task<bool?> AuthoriseAsync(string idempotencyKey, Orders.Order order, CancellationToken cancellationToken)
        {
            var isFirst = Attempts.All(a => a.Customer != order.UserId);
            Attempts.Enqueue((order.UserId, idempotencyKey));
            return isFirst ? throw new HttpRequestException("The response was lost.") : Task.FromResult<bool?>(true);
        }

        public Task RefundAsync(string idempotencyKey, Orders.Order order, CancellationToken cancellationToken)
        {
            Refunds.Enqueue(idempotencyKey);
            return Refunds.Count == 1 ? throw new HttpRequestException("The response was lost.") : Task.CompletedTask;
        }
    }
}
