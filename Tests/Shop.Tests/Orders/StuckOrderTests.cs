using System.Net;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Orders;

/// <summary>Tests that orders and reservations end although a group is paused, or an operator has deleted an event.</summary>
[Trait("Speed", "Fast")]
public sealed class StuckOrderTests(ManualMemoryShopFixture fixture) : IClassFixture<ManualMemoryShopFixture>, IAsyncLifetime
{
    private readonly ShopSystem _shop = fixture.Shop;
    private string _sku = "";

    private IConsumerGroups Groups => _shop.OrdersInstance.Get<IConsumerGroups>();

    public async ValueTask InitializeAsync() => _sku = await _shop.NewProductAsync(stock: 1);

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Order_times_out_while_payments_are_paused_and_is_never_charged()
    {
        await Groups.PauseAsync(ShopSystem.OrderEvents, "payments");
        await Groups.PauseAsync(ShopSystem.Payments, "payments");
        var orderId = (await _shop.PlaceOrderAsync(OrderRequest.For(_sku))).OrderId;

        await _shop.Memory.AdvanceAsync(TimeSpan.FromMinutes(14));
        await _shop.AssertItemsAsync(_sku, available: 0, reserved: 1);
        await _shop.Memory.AdvanceAsync(TimeSpan.FromMinutes(1));

        await _shop.WaitForStatusAsync(orderId, "cancelled");
        await _shop.AssertItemsAsync(_sku, available: 1);
        await Groups.ResumeAsync(ShopSystem.OrderEvents, "payments");
        await Groups.ResumeAsync(ShopSystem.Payments, "payments");
        await _shop.WaitUntilSettledAsync();
        Assert.DoesNotContain(orderId, _shop.Gateway.Charges);
    }

    [Theory]
    [InlineData(false, "events:order-ended")]
    [InlineData(true, "events:order-paid")]
    public async Task Reservation_ends_even_if_the_outcome_event_of_its_order_was_deleted(bool isPaid, string stream)
    {
        var orderId = await _shop.PlaceUnpaidAsync(OrderRequest.For(_sku));
        Assert.True(await _shop.TimeOutReservationAsync(orderId, _sku));
        await Groups.PauseAsync(stream, "stock");
        await (isPaid ? _shop.PayAsync(orderId) : _shop.DeclineAsync(orderId));
        await _shop.WaitUntilSettledAsync();
        await _shop.InventoryInstance.Get<IConsumerGroups>().RestartAsync(stream, "stock", StartPosition.End);
        await Groups.ResumeAsync(stream, "stock");
        await _shop.AssertItemsAsync(_sku, available: 0, reserved: 1);

        await _shop.Memory.AdvanceAsync(TimeSpan.FromMinutes(1));

        var sold = isPaid ? 1 : 0;
        await _shop.AssertItemsAsync(_sku, available: 1 - sold, sold: sold);
        var reminders = _shop.Memory.Published<ReservationOverdue>().Count(overdue => overdue.OrderId == orderId);
        await _shop.Memory.AdvanceAsync(TimeSpan.FromMinutes(1));
        Assert.Equal(reminders, _shop.Memory.Published<ReservationOverdue>().Count(overdue => overdue.OrderId == orderId));
    }

    [Fact]
    public async Task Operator_cancels_an_unpaid_order_and_its_late_payment_is_refunded()
    {
        var orderId = await _shop.PlaceUnpaidAsync(OrderRequest.For(_sku, email: "cancelled@example.org"));

        using var cancelled = await CancelAsync(orderId);
        using var repeated = await CancelAsync(orderId);

        Assert.Equal([HttpStatusCode.OK, HttpStatusCode.OK], [cancelled.StatusCode, repeated.StatusCode]);
        Assert.EndsWith("was cancelled", (await _shop.WaitForMailAsync(orderId)).Subject, StringComparison.Ordinal);
        await _shop.AssertItemsAsync(_sku, available: 1);
        await _shop.PayAsync(orderId);
        await _shop.WaitForStatusAsync(orderId, "refunded");
    }

    [Fact]
    public async Task Operator_cannot_cancel_a_paid_or_unknown_order()
    {
        var orderId = await _shop.PlaceUnpaidAsync(OrderRequest.For(_sku));
        await _shop.PayAsync(orderId);
        await _shop.WaitForStatusAsync(orderId, "confirmed");

        using var paid = await CancelAsync(orderId);
        using var unknown = await CancelAsync(ShopSystem.NewOrderId());

        await paid.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OrderConfirmed);
        await unknown.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownOrder);
        await _shop.AssertItemsAsync(_sku, available: 0, sold: 1);
    }

    [Fact]
    public async Task Withdrawn_product_takes_no_new_orders_but_its_open_ones_can_be_paid()
    {
        await _shop.ChangeStockAsync($"{_sku}/deliveries/more", 4);
        var orderId = await _shop.PlaceUnpaidAsync(OrderRequest.For(_sku));
        await using var stream = await LiveStream.OpenAsync(_shop.Inventory, "/product-stream");
        await stream.WaitForAsync(s => s.StocksOf(_sku).Count > 0, "the browser shows the product");

        using var withdrawn = await _shop.Inventory.DeleteAsync($"/products/{_sku}");

        Assert.Equal(HttpStatusCode.NoContent, withdrawn.StatusCode);
        await stream.WaitForAsync(s => s.Data("removed").Any(p => p.GetProperty("sku").GetString() == _sku), "the browser removes it");
        using var refused = await _shop.PostOrderAsync(OrderRequest.For(_sku));
        await refused.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownSku);
        Assert.DoesNotContain($"\"{_sku}\"", await _shop.Inventory.GetStringAsync("/products?limit=100"), StringComparison.Ordinal);
        await _shop.PayAsync(orderId);
        await _shop.WaitForUnitsSoldAsync(_sku, 1);
        using var offered = await _shop.Inventory.PutAsJsonAsync($"/products/{_sku}", new { name = "Chair", price = 1 });
        Assert.Equal(HttpStatusCode.Created, offered.StatusCode);
        await _shop.AssertItemsAsync(_sku, available: 4, sold: 1);
    }

    private Task<HttpResponseMessage> CancelAsync(string orderId) => _shop.Orders.PostAsync($"/orders/{orderId}/cancel", null);
}
