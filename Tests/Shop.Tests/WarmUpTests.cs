using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.Shop.Tests.Support;
using AspireRedis.Testing;

namespace AspireRedis.Shop.Tests;

/// <summary>Tests what the services do before their first successful health check.</summary>
public sealed class WarmUpTests
{
    [Fact]
    public async Task Warm_up_runs_the_script_of_an_order_and_stores_nothing()
    {
        await using var shop = await ShopSystem.StartAsync(new() { Replicas = 0, Sentinels = 0 }, SingleServerShopFixture.Settings);
        // The first instance may have started before Inventory.Api.
        await using var orders = await shop.StartAnotherAsync(ShopSystem.OrdersApi);
        var server = shop.Database.Multiplexer.GetServers()[0];

        await Eventually.TrueAsync(
            () => server.ScriptExistsAsync(RedisScript.Load<OrderStore>("place-order").Text), "the last step of the warm-up has run");

        Assert.Empty(await shop.EntriesAsync(ShopSystem.OrderEvents));
        Assert.DoesNotContain(await server.KeysAsync().Select(key => (string)key!).ToListAsync(), key => key.Split(':')[0]
            is "order" or "orders" or "customer" or "idempotency" or "product" or "reservation_deadlines" or "inventory_lock");
    }

    [Fact]
    public async Task Orders_Api_becomes_healthy_although_Inventory_Api_hangs()
    {
        await using var shop = await ShopSystem.StartAsync(new() { Replicas = 0, Sentinels = 0 }, SingleServerShopFixture.Settings);
        // Accepts connections, but never responds.
        using var hanging = new TcpListener(IPAddress.Loopback, 0);
        hanging.Start();

        await using var orders = await shop.StartAnotherAsync(
            ShopSystem.OrdersApi, KeyValuePair.Create("services__inventory-api__http__0", (string?)$"http://{hanging.LocalEndpoint}"));

        await Eventually.TrueAsync(hanging.Pending, "the warm-up has connected");
        Assert.DoesNotContain("was answered with 503", orders.Output, StringComparison.Ordinal);
    }
}
