using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Contains the helpers that the <c>FloodTests</c> of several tiers share.</summary>
public abstract class FloodTestBase(ShopFixture fixture)
{
    private protected readonly ShopSystem _shop = fixture.Shop;

    private protected async Task AssertServedAsync(int attackers, int connections, int orders)
    {
        await using var service = await _shop.StartAnotherAsync(
            ShopSystem.OrdersApi, KeyValuePair.Create("Kestrel__Limits__RequestHeadersTimeout", (string?)"00:00:03"));
        var sku = await _shop.NewProductAsync(stock: orders);

        await using var flood = new Flood(service.Http.BaseAddress!, attackers, addresses: 250);
        await Eventually.TrueAsync(() => flood.Open >= connections && flood.Cut > 0, "the attackers are connected, and the service closes some connections");

        for (var i = 0; i < orders; i++)
        {
            await _shop.PlaceOrderAsync(OrderRequest.For(sku), orders: service.Http);
        }
        Assert.True(flood.Open >= connections / 2, $"{flood.Open} connections from the attacker are still open.");
    }
}
