using AspireRedis.Shop.Tests.Support;
using AspireRedis.Testing;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests;

/// <summary>A shop that immediately checks unsettled orders.</summary>
public sealed class WatchfulShopFixture() : OwnShopFixture(() => ShopSystem.StartAsync(new() { Replicas = 0, Sentinels = 0 },
    [.. SingleServerShopFixture.Settings, new("Orders__ReconcileAfter", "00:00:01"), new("Orders__MaintenanceInterval", "00:00:01")]));

public sealed class ReconcilerTests(WatchfulShopFixture fixture) : IClassFixture<WatchfulShopFixture>
{
    private const string Unsettled = "orders:unsettled";

    private readonly ShopSystem _shop = fixture.Shop;

    [Theory]
    [InlineData(true)] // The event was deleted from the stream.
    [InlineData(false)] // The event was acknowledged without a payment. Deleting a consumer has the same effect on its pending events.
    public async Task An_order_without_its_event_is_found_and_paid(bool deleted)
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var orderId = await PlaceAsIfNobodyPaidAsync(sku);
        await _shop.WaitForUnitsSoldAsync(sku, 1);
        if (deleted)
        {
            await _shop.Database.StreamDeleteAsync(ShopSystem.OrderEvents, [.. await EntriesOfAsync(orderId)]);
        }
        Assert.Equal("placed", (await _shop.GetOrderAsync(orderId)).Status);

        await _shop.Database.SortedSetAddAsync(Unsettled, orderId, 1);

        await _shop.WaitForStatusAsync(orderId, "confirmed");
        Assert.Null(await _shop.Database.SortedSetScoreAsync(Unsettled, orderId));
        await _shop.OrdersInstance.WaitForOutputAsync($"The event of order {orderId} was lost");
        // The other group receives the event twice, but must count the sale only once.
        await _shop.WaitUntilSettledAsync();
        Assert.Equal(1, await _shop.UnitsSoldAsync(sku));
    }

    [Fact]
    public async Task A_dead_payment_is_left_to_whoever_decides_on_it()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var orderId = await PlaceAsIfNobodyPaidAsync(sku);
        var entry = Assert.Single(await EntriesOfAsync(orderId));
        var letter = await _shop.Database.StreamAddAsync($"{ShopSystem.OrderEvents}:dead",
        [
            new("dead_group", "payments"), new("dead_entry_id", entry), new("dead_reason", "as if"), new("dead_deliveries", 1),
            new("dead_at_ms", 1_700_000_000_000),
            .. (await _shop.Database.StreamRangeAsync(ShopSystem.OrderEvents, entry, entry))[0].Values,
        ]);
        await _shop.Database.SortedSetAddAsync(Unsettled, orderId, 1);

        // The service checks the order repeatedly.
        await Eventually.TrueAsync(async () => await _shop.Database.SortedSetScoreAsync(Unsettled, orderId) > 1, "the service checks the order");
        Assert.Equal([entry], await EntriesOfAsync(orderId));
        Assert.Equal("placed", (await _shop.GetOrderAsync(orderId)).Status);

        using var requeued = await _shop.Orders.PostAsync($"/dead-letters/{ShopSystem.OrderEvents}/{letter}/requeue", null);
        await _shop.WaitForStatusAsync(orderId, "confirmed");
    }

    [Fact]
    public async Task An_order_that_is_settled_is_forgotten()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku));
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        Assert.Null(await _shop.Database.SortedSetScoreAsync(Unsettled, answer.OrderId));

        // Simulates a failover that lost the order's removal from this list.
        await _shop.Database.SortedSetAddAsync(Unsettled, answer.OrderId, 1);

        await Eventually.TrueAsync(
            async () => await _shop.Database.SortedSetScoreAsync(Unsettled, answer.OrderId) is null, "the service no longer checks the order");
        Assert.Single(await EntriesOfAsync(answer.OrderId));
    }

    /// <summary>Places an order whose event is acknowledged, although the payment was never made.</summary>
    private async Task<string> PlaceAsIfNobodyPaidAsync(string sku)
    {
        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku));
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        await _shop.WaitUntilSettledAsync();
        await _shop.Database.HashSetAsync($"order:{{{answer.OrderId}}}", "status", "placed");
        await _shop.Database.HashSetAsync($"order:{{{answer.OrderId}}}", "pos", Assert.Single(await EntriesOfAsync(answer.OrderId)));
        return answer.OrderId;
    }

    private async Task<RedisValue[]> EntriesOfAsync(string orderId)
        => [.. (await _shop.Database.StreamRangeAsync(ShopSystem.OrderEvents)).Where(e => e["order_id"] == orderId).Select(e => e.Id)];
}
