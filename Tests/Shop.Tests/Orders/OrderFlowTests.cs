using System.Net;
using AspireRedis.Contracts;

namespace AspireRedis.Shop.Tests.Orders;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class OrderFlowTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Product_is_created_and_then_replaced()
    {
        var sku = ShopSystem.NewSku();

        using var created = await _shop.Inventory.PutAsJsonAsync($"/products/{sku}", new { name = "Chair", price = 49.90m });
        Assert.Equal(HttpStatusCode.Created, created.StatusCode);
        Assert.Equal($"/products/{sku}", created.Headers.Location?.ToString());

        Assert.Equal(HttpStatusCode.OK, await _shop.PutProductAsync(sku, 7, 55m, "Armchair"));
        var product = await _shop.Inventory.GetFromJsonAsync<ProductState>($"/products/{sku}");
        Assert.Equal(new ProductState(sku, "Armchair", 55m, 7), product);
        Assert.Equal(0, await _shop.UnitsSoldAsync(sku));
    }

    [Fact]
    public async Task Duplicate_event_changes_nothing()
    {
        var sku = await _shop.NewProductAsync(stock: 3);
        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku));
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        var mail = Assert.Single(_shop.MailsAbout(answer.OrderId));

        Assert.Equal(1, _shop.Memory.Redeliver<OrderPlaced>(placed => placed.OrderId == answer.OrderId));
        Assert.Equal(1, _shop.Memory.Redeliver<OrderPaid>(paid => paid.OrderId == answer.OrderId));
        Assert.Equal(1, _shop.Memory.Redeliver<EmailRequested>(requested => requested.OrderId == answer.OrderId));

        await _shop.AssertItemsAsync(sku, available: 2, sold: 1);
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        Assert.Equal(mail.MessageId, Assert.Single(_shop.MailsAbout(answer.OrderId)).MessageId);
    }

    [Fact]
    public async Task Order_with_several_products_reduces_each_stock_and_sums_the_prices()
    {
        var chair = await _shop.NewProductAsync(stock: 5, price: 49.90m);
        var table = await _shop.NewProductAsync(stock: 5, price: 100.05m);

        var answer = await _shop.PlaceOrderAsync(new OrderRequest("88", "anna@example.org", [new(table, 1), new(chair, 4)]));

        Assert.Equal(299.65m, answer.Total);
        Assert.Equal(4, await _shop.StockAsync(table));
        Assert.Equal(1, await _shop.StockAsync(chair));
        await _shop.WaitForUnitsSoldAsync(chair, 4);
        await _shop.WaitForUnitsSoldAsync(table, 1);
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        // The lines are in the same order as in the request.
        Assert.Equal([new(table, 1, 100.05m), new(chair, 4, 49.90m)], (await _shop.GetOrderAsync(answer.OrderId)).Lines);
    }

    [Fact]
    public async Task Order_with_several_products_reserves_nothing_when_one_is_out_of_stock()
    {
        var plenty = await _shop.NewProductAsync(stock: 5);
        var scarce = await _shop.NewProductAsync(stock: 1);

        using var response = await _shop.PostOrderAsync(new OrderRequest("88", "anna@example.org", [new(plenty, 2), new(scarce, 2)]));

        var problem = await response.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OutOfStock);
        Assert.Contains(scarce, problem.GetProperty("detail").GetString(), StringComparison.Ordinal);
        Assert.Equal(5, await _shop.StockAsync(plenty));
        Assert.Equal(1, await _shop.StockAsync(scarce));
    }

    [Fact]
    public async Task Second_buyer_of_the_last_item_gets_a_sold_out_error()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var first = await _shop.PlaceOrderAsync(OrderRequest.For(sku));

        using var second = await _shop.PostOrderAsync(OrderRequest.For(sku, userId: "89", email: $"late@{sku}.example.org"));

        var problem = await second.AssertProblemAsync(HttpStatusCode.Conflict, "urn:aspireredis:problem:out-of-stock");
        Assert.Contains(sku, problem.GetProperty("detail").GetString(), StringComparison.Ordinal);
        await _shop.AssertConfirmedAndMailedOnceAsync(first.OrderId);
        Assert.Equal(0, await _shop.StockAsync(sku));
        Assert.Empty(_shop.MailsTo($"late@{sku}.example.org"));
    }

    [Theory]
    [InlineData("o'hara+chairs@sub.example.org")]
    [InlineData("a.b.c@example.org")]
    [InlineData("a@localhost")]
    [InlineData("A.B-C_d@1-2.example")]
    public async Task Every_accepted_email_address_can_receive_the_confirmation(string email)
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku, email: email));
        Assert.Equal(email, (await _shop.WaitForMailAsync(answer.OrderId)).To);
    }
}
