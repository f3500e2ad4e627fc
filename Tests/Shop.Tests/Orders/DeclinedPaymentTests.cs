namespace AspireRedis.Shop.Tests.Orders;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class DeclinedPaymentTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Declined_payment_rejects_the_order_restocks_its_items_and_emails_the_customer()
    {
        // Two items exceed the limit of Orders:DeclineAbove, which is 10,000 by default.
        var sku = await _shop.NewProductAsync(stock: 5, price: 5000.01m);

        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku, 2, email: "poor@example.org"));

        await _shop.WaitForStatusAsync(answer.OrderId, "rejected");
        var mail = await _shop.WaitForMailAsync(answer.OrderId);
        Assert.Equal("poor@example.org", mail.To);
        Assert.Contains("could not be paid", mail.Subject, StringComparison.Ordinal);
        await _shop.AssertItemsAsync(sku, available: 5);
    }

    [Fact]
    public async Task Declined_payment_emails_are_limited_to_one_per_address_and_interval()
    {
        var sku = await _shop.NewProductAsync(stock: 100, price: 10_001);
        var answers = await Task.WhenAll(Enumerable.Range(0, 20).Select(i => _shop.PlaceOrderAsync(
            OrderRequest.For(sku, userId: $"stranger {i}", email: i % 2 == 0 ? "victim@example.org" : $"Vic.Tim+{i}@example.org"))));

        foreach (var answer in answers)
        {
            await _shop.WaitForStatusAsync(answer.OrderId, "rejected");
        }
        await _shop.WaitUntilSettledAsync();

        Assert.Single(answers.SelectMany(answer => _shop.MailsAbout(answer.OrderId)));
        // A customer whose payment succeeds always receives the confirmation.
        var paid = await _shop.PlaceOrderAsync(OrderRequest.For(await _shop.NewProductAsync(stock: 1), email: "victim@example.org"));
        await _shop.WaitForMailAsync(paid.OrderId);
    }

    [Fact]
    public async Task Stock_is_correct_after_many_declined_and_paid_orders()
    {
        var sku = await _shop.NewProductAsync(stock: 1000, price: 100);

        var answers = await Task.WhenAll(Enumerable.Range(0, 24).Select(i =>
            _shop.PlaceOrderAsync(OrderRequest.For(sku, quantity: i % 4 == 0 ? 101 : 1))));

        foreach (var answer in answers)
        {
            await _shop.WaitForStatusAsync(answer.OrderId, answer.Total > 10_000 ? "rejected" : "confirmed");
        }
        var paid = answers.Where(a => a.Total <= 10_000).Sum(a => (int)(a.Total / 100));
        await _shop.AssertItemsAsync(sku, available: 1000 - paid, sold: paid);
    }

    [Fact]
    public async Task Order_at_exactly_the_payment_limit_is_paid()
    {
        var sku = await _shop.NewProductAsync(stock: 1, price: 10_000);
        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku));
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
    }
}
