using System.Net;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Long;

public sealed class CrashTests(SingleServerShopFixture fixture) : IClassFixture<SingleServerShopFixture>
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Retrying_an_order_completes_reservations_interrupted_by_an_inventory_crash()
    {
        const int Count = 20;
        var first = await _shop.NewProductAsync(Count);
        var second = await _shop.NewProductAsync(Count);
        var keys = Enumerable.Range(0, Count).Select(_ => Guid.NewGuid().ToString()).ToArray();
        var order = new OrderRequest("88", "anna@example.org", [new(first, 1), new(second, 1)]);
        await using var inventory = await _shop.StartProcessAsync(ShopSystem.InventoryApi);
        await using var orders = await _shop.StartAnotherAsync(
            ShopSystem.OrdersApi,
            new KeyValuePair<string, string?>("services__inventory-api__http__0", inventory.Http.BaseAddress!.ToString()));

        var statuses = Task.WhenAll(keys.Select(async (key, i) =>
        {
            using var response = await _shop.PostOrderAsync(order, key, orders.Http);
            if (i == 0)
            {
                inventory.Kill();
            }
            return response.StatusCode;
        }));
        Assert.All(await statuses, status => Assert.Contains(status,
            (HttpStatusCode[])[HttpStatusCode.Created, HttpStatusCode.ServiceUnavailable]));

        foreach (var key in keys)
        {
            // Retries, as a caller would after status 503.
            await Eventually.HoldsAsync(() => _shop.PlaceOrderAsync(order, key), "the order is accepted", ShopSystem.LongBound);
        }
        Assert.Equal(0, await _shop.StockAsync(first));
        Assert.Equal(0, await _shop.StockAsync(second));
        await _shop.WaitForUnitsSoldAsync(first, Count);
        await _shop.WaitUntilSettledAsync();
    }
}
