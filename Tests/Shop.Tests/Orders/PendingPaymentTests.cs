using System.Net;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Orders;

namespace AspireRedis.Shop.Tests.Orders;

/// <summary>Tests payments that arrive late, twice, or together with their timeout.</summary>
[Trait("Speed", "Fast")]
public sealed class PendingPaymentTests(ManualMemoryShopFixture fixture) : IClassFixture<ManualMemoryShopFixture>, IAsyncLifetime
{
    private static readonly TimeSpan s_maxRetryDelay = TimeSpan.FromSeconds(30);

    private readonly ShopSystem _shop = fixture.Shop;
    private string _sku = "";

    public async ValueTask InitializeAsync() => _sku = await _shop.NewProductAsync(stock: 5);

    public ValueTask DisposeAsync()
    {
        _shop.Gateway.IsFailing = false;
        return ValueTask.CompletedTask;
    }

    [Fact]
    public async Task Unpaid_order_is_cancelled_and_its_late_payment_is_refunded()
    {
        var orderId = await _shop.PlaceUnpaidAsync(OrderRequest.For(_sku, email: "late@example.org"));
        await using var stream = await LiveStream.OpenAsync(_shop.Orders, $"/orders/{orderId}/stream");

        await CancelAsync(orderId);
        await _shop.AssertItemsAsync(_sku, available: 5);
        await _shop.PayAsync(orderId);

        await _shop.AssertItemsAsync(_sku, available: 5);
        Assert.Single(_shop.Gateway.Refunds, orderId);
        await stream.WaitForAsync(s => s.Reading.IsCompleted, "the server ends the stream");
        Assert.Equal(["placed", "awaitingPayment", "cancelled", "refunded"], stream.Statuses());
        Assert.Equal([$"Your order {orderId} was cancelled", $"Your order {orderId} was refunded"],
            _shop.MailsAbout(orderId).Select(mail => mail.Subject).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Items_stay_reserved_until_they_are_paid_and_the_payment_stops_the_timeout()
    {
        var orderId = await PlaceAsync();
        Assert.True(await _shop.TimeOutReservationAsync(orderId, _sku));
        await _shop.AssertItemsAsync(_sku, available: 4, reserved: 1);

        await _shop.PayAsync(orderId);

        await _shop.AssertConfirmedAndMailedOnceAsync(orderId);
        await _shop.AssertItemsAsync(_sku, available: 4, sold: 1);
        Assert.False(await _shop.TimeOutPaymentAsync(orderId));
    }

    [Fact]
    public async Task Decline_that_arrives_after_a_payment_leaves_the_items_sold()
    {
        var orderId = await PlaceAsync();
        await _shop.PayAsync(orderId);
        await _shop.WaitForStatusAsync(orderId, "confirmed");

        await _shop.DeclineAsync(orderId);

        await _shop.AssertItemsAsync(_sku, available: 4, sold: 1);
        await _shop.AssertConfirmedAndMailedOnceAsync(orderId);
    }

    [Fact]
    public async Task Stock_count_during_an_unpaid_order_does_not_count_its_items_twice()
    {
        var orderId = await PlaceAsync();

        await _shop.ChangeStockAsync($"{_sku}/counts/today", 5);

        await _shop.AssertItemsAsync(_sku, available: 4, reserved: 1);
        await CancelAsync(orderId);
        await _shop.AssertItemsAsync(_sku, available: 5);
    }

    [Fact]
    public async Task Order_paid_in_time_is_confirmed_even_if_its_timeout_event_arrives_first()
    {
        var orderId = await PlaceAsync();

        // The gateway's report is late, as after an outage of Orders.Api.
        _shop.Gateway.Pay(orderId);
        Assert.True(await _shop.TimeOutPaymentAsync(orderId));
        await _shop.WaitUntilSettledAsync();
        await _shop.PayAsync(orderId);

        await _shop.AssertItemsAsync(_sku, available: 4, sold: 1);
        await _shop.AssertConfirmedAndMailedOnceAsync(orderId);
        Assert.DoesNotContain(orderId, _shop.Gateway.Refunds);
    }

    [Fact]
    public async Task Payment_for_a_deleted_order_is_refunded()
    {
        var orderId = await PlaceAsync();
        await CancelAsync(orderId);
        await _shop.DeleteOrderAsync(orderId);

        await _shop.PayAsync(orderId);

        await _shop.AssertItemsAsync(_sku, available: 5);
        Assert.Single(_shop.Gateway.Refunds, orderId);
        using var response = await _shop.Orders.GetAsync($"/orders/{orderId}");
        await response.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownOrder);
    }

    [Fact]
    public async Task Payment_for_an_order_beyond_its_retention_period_is_left_to_an_operator()
    {
        var placedAt = _shop.Memory.Clock.GetUtcNow() - TimeSpan.FromDays(401);
        var orderId = ShopSystem.NewOrderId();

        await _shop.OrdersInstance.Get<IEventPublisher>().PublishAsync(new PaymentResult(orderId, IsAuthorized: true, placedAt));
        await _shop.Memory.WaitUntilIdleAsync();

        Assert.DoesNotContain(orderId, _shop.Gateway.Refunds);
        var deadLetters = _shop.OrdersInstance.Get<IDeadLetters>();
        var letter = Assert.Single((await deadLetters.ListAsync(ShopSystem.Payments)).Items);
        Assert.Contains(orderId, letter.Reason, StringComparison.Ordinal);
        await deadLetters.DeleteAsync(ShopSystem.Payments, letter.Id);
    }

    [Fact]
    public async Task Order_is_either_sold_or_refunded_if_payment_and_cancellation_coincide()
    {
        const int Count = 40;
        await _shop.PutProductAsync(_sku, Count);
        List<string> orderIds = [];
        while (orderIds.Count < Count)
        {
            orderIds.Add(await PlaceAsync());
        }
        var events = _shop.OrdersInstance.Get<IEventPublisher>();

        // The gateway denies the payment when it is asked, so the order of the two events decides.
        var now = _shop.Memory.Clock.GetUtcNow();
        await Task.WhenAll(orderIds.SelectMany((id, i) => new object[] { new PaymentResult(id, true, now), new PaymentOverdue(id) }
            .OrderBy(happened => happened is PaymentResult == (i % 2 == 0)).Select(happened => events.PublishAsync(happened))));

        await _shop.WaitUntilSettledAsync();
        var orders = await Task.WhenAll(orderIds.Select(_shop.GetOrderAsync));
        Assert.All(orders, order => Assert.Equal(_shop.Gateway.Refunds.Contains(order.OrderId) ? "refunded" : "confirmed", order.Status));
        var confirmed = orders.Count(order => order.Status == "confirmed");
        await _shop.AssertItemsAsync(_sku, available: Count - confirmed, sold: confirmed);
    }

    [Fact]
    public async Task Gateway_gets_the_same_order_id_in_each_attempt_to_charge()
    {
        var orderId = await PlaceDuringOutageAsync();

        _shop.Gateway.Pay(orderId);
        _shop.Gateway.IsFailing = false;
        await _shop.Memory.AdvanceAsync(s_maxRetryDelay);

        await _shop.AssertConfirmedAndMailedOnceAsync(orderId);
        Assert.True(_shop.Gateway.Charges.Count(id => id == orderId) >= 2);
    }

    [Fact]
    public async Task Order_is_cancelled_and_refunded_even_if_the_gateway_fails()
    {
        var orderId = await PlaceDuringOutageAsync();
        await CancelAsync(orderId);

        await _shop.PayAsync(orderId);
        await _shop.Memory.AdvanceAsync(s_maxRetryDelay);
        Assert.True(_shop.Gateway.Refunds.Count(id => id == orderId) >= 2);
        Assert.Equal("cancelled", (await _shop.GetOrderAsync(orderId)).Status);
        _shop.Gateway.IsFailing = false;
        await _shop.Memory.AdvanceAsync(s_maxRetryDelay);

        await _shop.WaitForStatusAsync(orderId, "refunded");
        await _shop.AssertItemsAsync(_sku, available: 5);
    }

    [Theory]
    [InlineData(false, "cancelled")]
    [InlineData(true, "refunded")]
    public async Task Order_that_was_cancelled_during_an_outage_is_not_charged_afterwards(bool wasCharged, string status)
    {
        var orderId = await PlaceDuringOutageAsync();
        await CancelAsync(orderId);
        var charges = _shop.Gateway.Charges.Count(id => id == orderId);
        if (wasCharged)
        {
            // An attempt during the outage has reached the gateway, but its response was lost.
            _shop.Gateway.Pay(orderId);
        }

        _shop.Gateway.IsFailing = false;
        await _shop.Memory.AdvanceAsync(s_maxRetryDelay);

        Assert.Equal(charges, _shop.Gateway.Charges.Count(id => id == orderId));
        await _shop.WaitForStatusAsync(orderId, status);
    }

    private Task<string> PlaceAsync() => _shop.PlaceUnpaidAsync(OrderRequest.For(_sku));

    private async Task<string> PlaceDuringOutageAsync()
    {
        _shop.Gateway.IsFailing = true;
        var orderId = (await _shop.PlaceOrderAsync(OrderRequest.For(_sku))).OrderId;
        // The reminder about the reservation starts the timer of the payment.
        Assert.True(await _shop.TimeOutReservationAsync(orderId, _sku));
        return orderId;
    }

    private async Task CancelAsync(string orderId)
    {
        Assert.True(await _shop.TimeOutPaymentAsync(orderId));
        await _shop.WaitForStatusAsync(orderId, "cancelled");
    }
}
