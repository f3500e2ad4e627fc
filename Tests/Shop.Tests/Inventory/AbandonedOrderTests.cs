using System.Net;
using AspireRedis.Contracts;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Shop.Tests.Inventory;

[Trait("Speed", "Fast")]
public sealed class AbandonedOrderTests
{
    [Fact]
    public async Task Caller_with_too_many_unpaid_order_lines_is_blocked_until_the_next_day()
    {
        await using var shop = await ShopSystem.StartInMemoryAsync(
            isManual: false, KeyValuePair.Create("Reservations__MaxAbandonedLines", (string?)"4"));
        var cheap = await shop.NewProductAsync(stock: 100);
        var dear = await shop.NewProductAsync(stock: 100, price: 20_000);
        var declined = new OrderRequest("88", "anna@example.org", [new(cheap, 1), new(dear, 1)]);
        await WaitForNextDayAsync(shop);
        // Paid orders do not count.
        for (var i = 0; i < 5; i++)
        {
            await shop.WaitForStatusAsync((await shop.PlaceOrderAsync(OrderRequest.For(cheap))).OrderId, "confirmed");
        }
        for (var i = 0; i < 2; i++)
        {
            await shop.WaitForStatusAsync((await shop.PlaceOrderAsync(declined)).OrderId, "rejected");
        }

        using var refused = await shop.PostOrderAsync(declined with { UserId = "another name" });

        await refused.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.TooManyUnpaidOrders);
        await shop.AssertItemsAsync(dear, available: 100);
        using var ofOtherCaller = await shop.ReserveAsync(ShopSystem.NewOrderId(), declined.Lines);
        Assert.Equal(HttpStatusCode.OK, ofOtherCaller.StatusCode);
        await WaitForNextDayAsync(shop);
        await shop.PlaceOrderAsync(declined);
    }

    // AdvanceAsync would run the shop's jobs for each minute.
    private static async Task WaitForNextDayAsync(ShopSystem shop)
    {
        var clock = (FakeTimeProvider)shop.Memory.Clock;
        await shop.WaitUntilSettledAsync();
        clock.Advance(TimeSpan.FromDays(1) - clock.GetUtcNow().TimeOfDay);
    }
}
