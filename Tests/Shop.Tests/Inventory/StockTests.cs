using System.Net;
using AspireRedis.Contracts;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Inventory;

/// <summary>Tests deliveries and stock counts that operators enter while customers place orders.</summary>
[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class StockTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Stock_count_includes_reserved_items_and_they_are_restocked_only_once()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        var orderId = ShopSystem.NewOrderId();
        using var reserved = await _shop.ReserveAsync(orderId, [new(sku, 2)]);

        Assert.Equal(new StockState(OnHand: 5, Reserved: 2, Available: 3), await _shop.ChangeStockAsync($"{sku}/counts/today", 5));

        // The order is never placed, so the items must return to stock.
        Assert.True(await _shop.TimeOutReservationAsync(orderId, sku));
        await _shop.AssertItemsAsync(sku, available: 5);
    }

    [Fact]
    public async Task Restocking_succeeds_on_the_first_attempt_during_concurrent_sales()
    {
        const int Buyers = 20;
        var sku = await _shop.NewProductAsync(stock: Buyers);
        var selling = Task.WhenAll(Enumerable.Range(0, Buyers).Select(_ => _shop.PlaceOrderAsync(OrderRequest.For(sku))));

        // The second request repeats the first one.
        await Task.WhenAll(_shop.ChangeStockAsync($"{sku}/deliveries/4711", 100), _shop.ChangeStockAsync($"{sku}/deliveries/4711", 100));

        await selling;
        Assert.Equal(100, await _shop.StockAsync(sku));
    }

    [Fact]
    public async Task Restocking_with_a_duplicate_id_or_an_unknown_product_changes_nothing()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        await _shop.ChangeStockAsync($"{sku}/deliveries/4711", 100);

        using var other = await _shop.Inventory.PutAsJsonAsync($"/products/{sku}/deliveries/4711", new { quantity = 10 });
        using var unknown = await _shop.Inventory.PutAsJsonAsync($"/products/{ShopSystem.NewSku()}/counts/1", new { quantity = 10 });

        await other.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.StockChangeDiffers);
        await unknown.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownSku);
        Assert.Equal(101, await _shop.StockAsync(sku));
    }

    [Fact]
    public async Task Order_is_placed_even_if_its_client_hangs_up()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        await using var inventory = await InventoryProxy.StartAsync(_shop.InventoryInstance.Url);
        await using var orders = await _shop.StartAnotherAsync(ShopSystem.OrdersApi, inventory.Setting,
            new("Logging__LogLevel__Microsoft.AspNetCore.Server.Kestrel", "Debug"));
        using var client = new CancellationTokenSource();
        inventory.OnReserved = async _ =>
        {
            await client.CancelAsync();
            await orders.Running.WaitForOutputAsync("received FIN");
        };
        using var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(OrderRequest.For(sku)) };

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => orders.Http.SendAsync(request, client.Token));

        // The wait for work does not cover the request, which is still running.
        await Eventually.HoldsAsync(() => _shop.WaitForUnitsSoldAsync(sku, 1), "the order is placed and paid", ShopSystem.LongBound);
        await orders.StopAsync();
    }

    [Fact]
    public async Task Failed_reservation_is_not_retried_after_its_client_has_hung_up()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        await using var inventory = await InventoryProxy.StartAsync(_shop.InventoryInstance.Url);
        await using var orders = await _shop.StartAnotherAsync(
            ShopSystem.OrdersApi,
            inventory.Setting,
            new("Logging__LogLevel__Microsoft.AspNetCore.Server.Kestrel", "Debug"),
            new("Logging__LogLevel__Microsoft.AspNetCore.Hosting", "Information"));
        using var client = new CancellationTokenSource();
        var attempts = 0;
        inventory.OnReserved = async _ =>
        {
            attempts++;
            await client.CancelAsync();
            await orders.Running.WaitForOutputAsync("received FIN");
            throw new IOException("The proxy answers with status 500.");
        };
        using var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(OrderRequest.For(sku)) };

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => orders.Http.SendAsync(request, client.Token));

        await orders.Running.WaitForOutputAsync("Request finished HTTP/1.1 POST");
        Assert.Equal(1, attempts);
    }
}
