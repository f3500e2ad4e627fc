using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using AspireRedis.Contracts;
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

        var selling = SellAsync(busy, orders: 30);
        await Eventually.TrueAsync(async () => await shop.UnitsSoldAsync(busy) > 20, "the sale has begun");
        using var rebuilding = await shop.Inventory.PostAsync("/sales/rebuild", null);
        await selling;

        Assert.Equal(HttpStatusCode.Accepted, rebuilding.StatusCode);
        await shop.AssertItemsAsync(quiet, available: 90, sold: 10);
        await shop.AssertItemsAsync(busy, available: 920, sold: 80);
        Assert.Equal(1, (await shop.Inventory.GetFromJsonAsync<JsonElement>($"/products/{quiet}/sales")).GetProperty("generation").GetInt32());
        // A rebuild of a long history would otherwise fill Redis.
        Assert.Empty(await shop.KeysAsync("handled:*sales*"));

        await Task.WhenAll(shop.StreamsOf(ShopSystem.Sales).Select(stream => shop.Database.StreamTrimAsync(stream, 1)));
        using var refused = await shop.Inventory.PostAsync("/sales/rebuild", null);
        await refused.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.HistoryIncomplete);

        async Task SellAsync(string sku, int orders)
        {
            for (var i = 0; i < orders; i++)
            {
                await shop.WaitForStatusAsync((await shop.PlaceOrderAsync(OrderRequest.For(sku, 2, $"user-{i}"))).OrderId, "confirmed");
            }
        }
    }
}
