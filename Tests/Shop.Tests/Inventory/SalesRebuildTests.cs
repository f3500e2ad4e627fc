using System.Net;
using AspireRedis.Harness;
using AspireRedis.Shop.Tests.Topologies;

namespace AspireRedis.Shop.Tests.Inventory;

public sealed class SalesRebuildTests
{
    [Fact]
    public async Task Sales_figures_rebuilt_during_a_sale_match_the_live_figures()
    {
        await using var shop = await ShopSystem.StartAsync(new() { Replicas = 0, Sentinels = 0 },
            PartitionedShopCases.Setting, new("Consumer__BatchDelay", "00:00:00"));
        var (quiet, busy) = (await shop.NewProductAsync(stock: 100), await shop.NewProductAsync(stock: 1000));
        await SellAsync(quiet, orders: 5);
        await SellAsync(busy, orders: 10);
        await shop.WaitForUnitsSoldAsync(quiet, 10);

        // Only a rebuild from the histories can restore this row, because its product sells no more and its events are gone.
        Assert.True(await shop.Database.KeyDeleteAsync($"product-sales@v1:{shop.Partitions.Products.TagOf(quiet)}:{quiet}"));
        await Task.WhenAll(shop.StreamsOf(ShopSystem.Sales).Select(stream => shop.Database.StreamTrimAsync(stream, 0)));

        var selling = SellAsync(busy, orders: 30);
        await Eventually.TrueAsync(async () => await shop.UnitsSoldAsync(busy) > 20, "the sale has begun");
        using var rebuilding = await shop.Inventory.PostAsync("/sales/rebuild", null);
        await selling;

        Assert.Equal(HttpStatusCode.Accepted, rebuilding.StatusCode);
        await shop.AssertItemsAsync(quiet, available: 90, sold: 10);
        await shop.AssertItemsAsync(busy, available: 920, sold: 80);

        async Task SellAsync(string sku, int orders)
        {
            for (var i = 0; i < orders; i++)
            {
                await shop.WaitForStatusAsync((await shop.PlaceOrderAsync(OrderRequest.For(sku, 2, $"user-{i}"))).OrderId, "confirmed");
            }
        }
    }
}
