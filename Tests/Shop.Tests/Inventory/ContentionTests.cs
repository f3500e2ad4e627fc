using System.Net;
using AspireRedis.Contracts;
using AspireRedis.Orders.Demo;

namespace AspireRedis.Shop.Tests.Inventory;

public sealed class ContentionTests(ShopFixture fixture) : IClassFixture<ShopFixture>
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public Task Fifty_simultaneous_buyers_get_exactly_the_items_in_stock() => AssertSoldOnceAsync(buyers: 50, stock: 5);

    [Fact]
    public async Task Orders_that_list_two_products_in_opposite_order_do_not_deadlock_or_starve()
    {
        const int Stock = 2;
        for (var round = 0; round < 3; round++)
        {
            var first = await _shop.NewProductAsync(Stock);
            var second = await _shop.NewProductAsync(Stock);

            var accepted = await OrderAllAsync(Enumerable.Range(0, 10).Select(i => new OrderRequest($"buyer-{i}", $"buyer-{i}@example.org",
                i % 2 == 0 ? [new(first, 1), new(second, 1)] : [new(second, 1), new(first, 1)])));

            await AssertConservedAsync(first, Stock, accepted);
            await AssertConservedAsync(second, Stock, accepted);
            // An order that reserves the first product must also be able to reserve the second one. An order must not fail because another
            // order is about to return its items.
            Assert.Equal(Stock, accepted.Count);
        }
    }

    [Fact]
    public async Task Rejected_baskets_cause_no_false_out_of_stock_errors()
    {
        // 5 orders for both products and 15 orders for a console need exactly the 20 consoles.
        var (console, game) = (await _shop.NewProductAsync(stock: 20), await _shop.NewProductAsync(stock: 5));

        var accepted = await OrderAllAsync(Enumerable.Range(0, 60).Select(i => new OrderRequest($"buyer-{i}", $"buyer-{i}@example.org",
            i % 4 == 0 ? [new(console, 1)] : [new(console, 1), new(game, 1)])));

        Assert.Equal((15, 5), (accepted.Keys.Count(order => order.Lines.Count == 1), accepted.Keys.Count(order => order.Lines.Count == 2)));
    }

    [Fact]
    public async Task Stock_is_conserved_when_orders_for_one_and_for_two_products_compete()
    {
        const int Stock = 30;
        var first = await _shop.NewProductAsync(Stock);
        var second = await _shop.NewProductAsync(Stock);

        var accepted = await OrderAllAsync(Enumerable.Range(0, 60)
            .Select(i => new OrderRequest($"buyer-{i}", $"buyer-{i}@example.org", (i % 4) switch
        {
            0 => [new(first, 1 + (i % 3)), new(second, 2)],
            1 => [new(second, 1 + (i % 3)), new(first, 2)],
            2 => [new(first, 3)],
            _ => [new(second, 3)],
        })));

        await _shop.WaitUntilSettledAsync();
        await AssertConservedAsync(first, Stock, accepted);
        await AssertConservedAsync(second, Stock, accepted);
        // The remaining items must be available for new orders.
        foreach (var sku in (string[])[first, second])
        {
            var left = await _shop.StockAsync(sku);
            if (left > 0)
            {
                await _shop.PlaceOrderAsync(OrderRequest.For(sku, left));
            }
            Assert.Equal(0, await _shop.StockAsync(sku));
        }
    }

    [Theory]
    [Trait("Speed", "Long")]
    [InlineData(1)]
    [InlineData(10)]
    public Task Two_hundred_simultaneous_buyers_get_exactly_the_items_in_stock(int stock)
        => AssertSoldOnceAsync(buyers: 200, stock);

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Two_hundred_buyers_of_a_flash_sale_are_no_overload()
    {
        var sku = await _shop.NewProductAsync(stock: 30);

        using var response = await _shop.Orders.PostAsync($"/products/{sku}/flash-sale?buyers=200", content: null);

        var purchases = (await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<Purchase[]>())!;
        Assert.Equal(30, purchases.Count(purchase => purchase.OrderId is not null));
        Assert.Equal(170, purchases.Count(purchase => purchase.IsOutOfStock));
    }

    private async Task AssertConservedAsync(string sku, int initial, IReadOnlyDictionary<OrderRequest, OrderAnswer> accepted)
    {
        var sold = accepted.Keys.SelectMany(order => order.Lines).Where(line => line.Sku == sku).Sum(line => line.Quantity);
        Assert.Equal(initial, await _shop.StockAsync(sku) + sold);
        await _shop.WaitForUnitsSoldAsync(sku, sold);
    }

    private async Task AssertSoldOnceAsync(int buyers, int stock)
    {
        var sku = await _shop.NewProductAsync(stock);

        var orders = Enumerable.Range(0, buyers)
            .Select(i => OrderRequest.For(sku, 1, $"buyer-{i}", $"buyer-{i}@{sku}.example.org"));
        var accepted = await OrderAllAsync(orders);

        Assert.Equal(stock, accepted.Count);
        Assert.Equal(stock, accepted.Values.Select(a => a.OrderId).Distinct().Count());
        Assert.Equal(0, await _shop.StockAsync(sku));
        foreach (var answer in accepted.Values)
        {
            await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        }
        await _shop.WaitForUnitsSoldAsync(sku, stock);
        await _shop.WaitUntilSettledAsync();
        // Only customers whose order was accepted receive an email.
        Assert.Equal(
            accepted.Keys.Select(order => order.Email).Order(),
            _shop.ReadMails().Select(mail => mail.To)
                .Where(to => to.EndsWith($"@{sku}.example.org", StringComparison.Ordinal)).Order());
        Assert.Equal(0, await _shop.StockAsync(sku));
        Assert.Equal(stock, await _shop.UnitsSoldAsync(sku));
    }

    /// <summary>
    /// Sends all orders concurrently. Each order must either be accepted, or be rejected because the product is out of stock.
    /// </summary>
    private async Task<IReadOnlyDictionary<OrderRequest, OrderAnswer>> OrderAllAsync(IEnumerable<OrderRequest> orders)
    {
        var answers = await Task.WhenAll(orders.Select(async order =>
        {
            using var response = await _shop.PostOrderAsync(order);
            if (response.StatusCode == HttpStatusCode.Created)
            {
                return (order, answer: await response.Content.ReadFromJsonAsync<OrderAnswer>());
            }
            await response.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OutOfStock);
            return (order, null);
        }));
        return answers.Where(a => a.answer is not null).ToDictionary(a => a.order, a => a.answer!);
    }
}
