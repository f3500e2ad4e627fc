using System.Net;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Orders;

namespace AspireRedis.Shop.Tests.Endpoints;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class LiveUpdateTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Browser_gets_each_change_of_a_product_and_the_final_state_after_a_reconnect()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        await using (var stream = await LiveStream.OpenAsync(_shop.Inventory, "/product-stream"))
        {
            await stream.WaitForAsync(s => s.StocksOf(sku) is [5], "the client receives the initial stock");
            await _shop.PlaceOrderAsync(OrderRequest.For(sku));
            await stream.WaitForAsync(s => s.StocksOf(sku) is [5, 4], "the client receives the new stock");
        }
        await _shop.AssertItemsAsync(sku, available: 4, sold: 1);
        await _shop.PutProductAsync(sku, stock: 9, name: "Stool");

        // Uses Orders.Api because the web page does so, too: it is the page's own origin.
        await using var again = await LiveStream.OpenAsync(_shop.Orders, "/product-stream");
        await again.WaitForAsync(s => s.StocksOf(sku) is [.., 9], "the client receives the latest stock");
        Assert.Equal("Stool", again.Data("product").Last(p => p.GetProperty("sku").GetString() == sku).GetProperty("name").GetString());
    }

    [Fact]
    public async Task Browser_gets_each_order_status_and_can_resume_with_the_last_event_id()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var order = await _shop.PlaceOrderAsync(OrderRequest.For(sku));
        var path = $"/orders/{order.OrderId}/stream";

        await using (var stream = await LiveStream.OpenAsync(_shop.Orders, path))
        {
            await stream.WaitForAsync(s => s.Reading.IsCompleted, "the server ends the stream");
            Assert.Equal(["placed", "confirmed", "mailed"], stream.Statuses());
            Assert.Equal("mailed", stream.LastEventId);
        }
        await using (var resumed = await LiveStream.OpenAsync(_shop.Orders, path, "placed"))
        {
            await resumed.WaitForAsync(s => s.Reading.IsCompleted, "the server ends the stream");
            Assert.Equal(["confirmed", "mailed"], resumed.Statuses());
        }
        using var nothing = await LiveStream.SendAsync(_shop.Orders, path, "mailed");
        Assert.Equal(HttpStatusCode.NoContent, nothing.StatusCode);
    }

    [Fact]
    public async Task Browser_gets_all_steps_again_if_a_failover_has_undone_its_last_one()
    {
        var now = _shop.Memory.Clock.GetUtcNow();
        var store = _shop.OrdersInstance.Get<IRedisStore>();
        var order = new Order(ShopSystem.NewOrderId(), "88", [], [new(OrderStatus.Placed, now), new(OrderStatus.Refunded, now)]);
        var path = $"/orders/{order.OrderId}/stream";
        await store.WriteAsync(tx => tx.Set(order.OrderId, order));
        await using var first = await LiveStream.OpenAsync(_shop.Orders, path);
        await first.Reading.WaitAsync(ShopSystem.LongBound);

        await store.WriteAsync(tx => tx.Set(order.OrderId, order with { Steps = [order.Steps[0], new(OrderStatus.Rejected, now)] }));
        await using var resumed = await LiveStream.OpenAsync(_shop.Orders, path, first.LastEventId);
        await resumed.Reading.WaitAsync(ShopSystem.LongBound);

        Assert.Equal(["placed", "rejected"], resumed.Statuses());
    }

    [Fact]
    public async Task Live_stream_ends_for_an_old_order_that_has_no_email()
    {
        var then = _shop.Memory.Clock.GetUtcNow().AddHours(-1);
        var order = new Order(ShopSystem.NewOrderId(), "88", [], [new(OrderStatus.Placed, then), new(OrderStatus.Confirmed, then)]);
        await _shop.OrdersInstance.Get<IRedisStore>().WriteAsync(tx => tx.Set(order.OrderId, order));

        using var ended = await LiveStream.SendAsync(_shop.Orders, $"/orders/{order.OrderId}/stream", "confirmed");
        Assert.Equal(HttpStatusCode.NoContent, ended.StatusCode);
    }

    [Fact]
    public async Task Unknown_order_has_no_live_stream()
    {
        using var response = await LiveStream.SendAsync(_shop.Orders, $"/orders/{new string('0', 32)}/stream", null);
        await response.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownOrder);
    }

    [Fact]
    public async Task Live_streams_end_when_the_service_stops()
    {
        await using var inventory = await _shop.StartAnotherAsync(ShopSystem.InventoryApi);
        await using var stream = await LiveStream.OpenAsync(inventory.Http, "/product-stream");
        await inventory.StopAsync();
        await stream.Reading.WaitAsync(ShopSystem.LongBound);
    }
}
