using AspireRedis.LocalServers;

namespace AspireRedis.Shop.Tests.Access;

/// <summary>
/// Tests the shop on a Sentinel deployment that accepts only TLS connections. <see cref="SingleServerShopFixture"/> uses TLS with a single
/// server.
/// </summary>
[Trait("Speed", "Long")]
public sealed class TlsShopTests
{
    [Fact]
    public async Task Sentinel_deployment_serves_an_order()
    {
        await using var shop = await ShopSystem.StartAsync(new() { Replicas = 1, Tls = TestRunTls.Certificates });
        var sku = await shop.NewProductAsync(stock: 1);
        var answer = await shop.PlaceOrderAsync(OrderRequest.For(sku));
        Assert.Equal("replica", answer.Durability);
        await shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        Assert.Equal(0, await shop.StockAsync(sku));
    }
}
