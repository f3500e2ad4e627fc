using System.Net;
using AspireRedis.Contracts;

namespace AspireRedis.Shop.Tests.Inventory;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class ReservationTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Reservation_without_an_order_is_permanently_released_after_its_deadline()
    {
        var sku = await _shop.NewProductAsync(stock: 3);
        var orderId = ShopSystem.NewOrderId();

        // The second request simulates a delayed duplicate, which arrives after the order has ended.
        for (var request = 0; request < 2; request++)
        {
            Assert.Equal([new OrderedLine(sku, 2, 49.90m)], await ReserveAsync(orderId, sku, 2));
            await _shop.TimeOutReservationAsync(orderId, sku);
            Assert.Equal(3, await _shop.StockAsync(sku));
        }

        await _shop.AssertItemsAsync(sku, available: 3);
    }

    [Fact]
    public async Task Order_is_not_placed_after_its_reservation_was_released()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        await using var inventory = await InventoryProxy.StartAsync(_shop.InventoryInstance.Url);
        await using var slow = await _shop.StartAnotherAsync(ShopSystem.OrdersApi, inventory.Setting);
        inventory.OnReserved = async orderId =>
        {
            await _shop.TimeOutReservationAsync(orderId, sku);
            Assert.Equal(1, await _shop.StockAsync(sku));
        };

        using var late = await _shop.PostOrderAsync(OrderRequest.For(sku, userId: sku), orders: slow.Http);

        await late.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.ReservationEnded);
        Assert.Empty((await _shop.ListOrdersAsync(sku)).Orders);
        await _shop.AssertItemsAsync(sku, available: 1);
    }

    [Fact]
    public async Task Repeated_reservation_keeps_its_price_and_cannot_change_its_quantity()
    {
        var sku = await _shop.NewProductAsync(stock: 3);
        var orderId = ShopSystem.NewOrderId();
        await ReserveAsync(orderId, sku, 2);
        await _shop.PutProductAsync(sku, stock: 3, price: 99);

        Assert.Equal([new OrderedLine(sku, 2, 49.90m)], await ReserveAsync(orderId, sku, 2));
        using var other = await _shop.ReserveAsync(orderId, [new(sku, 1)]);

        await other.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.ReservationDiffers);
        Assert.Equal(1, await _shop.StockAsync(sku));
    }

    [Fact]
    public async Task Rejected_basket_reserves_nothing_and_can_be_repeated()
    {
        var (plenty, scarce) = (await _shop.NewProductAsync(stock: 3), await _shop.NewProductAsync(stock: 1));
        var orderId = ShopSystem.NewOrderId();

        using var refused = await _shop.ReserveAsync(orderId, [new(plenty, 1), new(scarce, 2)]);

        await refused.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OutOfStock);
        Assert.Equal(3, await _shop.StockAsync(plenty));
        await _shop.PutProductAsync(scarce, stock: 2);
        using var repeated = await _shop.ReserveAsync(orderId, [new(plenty, 1), new(scarce, 2)]);
        Assert.Equal(HttpStatusCode.OK, repeated.StatusCode);
    }

    [Fact]
    public async Task Basket_with_old_prices_reserves_nothing_and_gets_the_new_prices()
    {
        var (same, dearer) = (await _shop.NewProductAsync(stock: 1, price: 10), await _shop.NewProductAsync(stock: 1, price: 10));
        await _shop.PutProductAsync(dearer, stock: 1, price: 1000);
        object LineOf(string sku, decimal price) => new { sku, quantity = 1, expectedPrice = price };

        using var refused = await _shop.Orders.PostAsJsonAsync("/orders",
            new { userId = "88", email = "anna@example.org", lines = new[] { LineOf(same, 10), LineOf(dearer, 10) } });

        var problem = await refused.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.PriceChanged);
        var price = Assert.Single(problem.GetProperty("prices").EnumerateObject());
        Assert.Equal((dearer, 1000), (price.Name, price.Value.GetDecimal()));
        Assert.Equal(1, await _shop.StockAsync(same));
        using var accepted = await _shop.Orders.PostAsJsonAsync("/orders",
            new { userId = "88", email = "anna@example.org", lines = new[] { LineOf(same, 10), LineOf(dearer, 1000) } });
        Assert.Equal(1010, (await OrderAnswer.ReadAsync(accepted))!.Total);
    }

    [Fact]
    public async Task Delayed_duplicate_reservation_for_a_paid_order_takes_no_more_stock()
    {
        var sku = await _shop.NewProductAsync(stock: 3);
        var orderId = (await _shop.PlaceOrderAsync(OrderRequest.For(sku))).OrderId;
        await _shop.AssertItemsAsync(sku, available: 2, sold: 1);

        await ReserveAsync(orderId, sku, 1);

        Assert.False(await _shop.TimeOutReservationAsync(orderId, sku));
        await _shop.AssertItemsAsync(sku, available: 2, sold: 1);
    }

    private async Task<IReadOnlyList<OrderedLine>> ReserveAsync(string orderId, string sku, int quantity)
    {
        using var response = await _shop.ReserveAsync(orderId, [new(sku, quantity)]);
        Assert.True(response.StatusCode == HttpStatusCode.OK, await response.Content.ReadAsStringAsync());
        return (await response.Content.ReadFromJsonAsync<Reservation>())!.Lines;
    }
}
