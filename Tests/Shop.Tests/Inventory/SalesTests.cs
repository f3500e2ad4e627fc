using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Sales;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Shop.Tests.Inventory;

[Trait("Speed", "Fast")]
public sealed class SalesTests
{
    [Fact]
    public async Task Sales_figures_cover_13_months_before_and_after_a_deletion_and_a_rebuild()
    {
        await using var shop = await ShopSystem.StartInMemoryAsync(isManual: false);
        var store = shop.InventoryInstance.Get<IRedisStore>();
        var sku = await shop.NewProductAsync(stock: 100);
        await SellAsync(quantity: 1);
        await SkipMonthsAsync(1);
        await SellAsync(quantity: 2);
        await SellAsync(quantity: 4);

        await SkipMonthsAsync(11);
        Assert.Equal(7, await shop.UnitsSoldAsync(sku));
        Assert.Equal([1, 6], await ListMonthsAsync());

        await SkipMonthsAsync(1);
        Assert.Equal(6, await shop.UnitsSoldAsync(sku));
        Assert.Equal([6], await ListMonthsAsync());

        using var rebuilding = await shop.Inventory.PostAsync("/sales/rebuild", null);
        Assert.Equal(HttpStatusCode.Accepted, rebuilding.StatusCode);
        await shop.WaitForUnitsSoldAsync(sku, 6);
        Assert.Single((await store.GetAsync<ProductSales>(sku))!.UnitsByMonth);

        async Task SellAsync(int quantity)
        {
            var order = await shop.PlaceOrderAsync(OrderRequest.For(sku, quantity));
            await shop.WaitForStatusAsync(order.OrderId, "confirmed");
        }

        // AdvanceAsync would run the shop's jobs for each minute. After a jump, each job runs once.
        async Task SkipMonthsAsync(int count)
        {
            var clock = (FakeTimeProvider)shop.Memory.Clock;
            var month = Months.Of(clock.GetUtcNow()).AddMonths(count);

            // Unlike SetUtcNow, this does not fire each periodic timer millions of times.
            clock.AdjustTime(new DateTimeOffset(month, new TimeOnly(hour: 4, minute: 0), TimeSpan.Zero));
            clock.Advance(TimeSpan.FromMinutes(1));
            await shop.WaitUntilSettledAsync();
        }

        async Task<IEnumerable<long>> ListMonthsAsync()
        {
            var page = await store.Query(MonthlySales.ByMonth).ToPageAsync();
            return page.Items.Select(item => item.Value.UnitsSold);
        }
    }
}
