using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.ServiceDefaults;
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
    public async Task Hanging_warm_up_does_not_delay_health_or_disturb_a_shutdown()
    {
        await using var shop = await ShopSystem.StartAsync(new() { Replicas = 0, Sentinels = 0 }, SingleServerShopFixture.Settings);
        // Accepts connections, but never responds.
        using var hanging = new TcpListener(IPAddress.Loopback, 0);
        hanging.Start();

        await using var orders = await shop.StartProcessAsync(ShopSystem.OrdersApi, new KeyValuePair<string, string?>[]
        {
            new("services__inventory-api__http__0", $"http://{hanging.LocalEndpoint}"),
            new($"Logging__LogLevel__{typeof(WarmUp).FullName}", "Debug"),
        });
        await Eventually.TrueAsync(hanging.Pending, "the warm-up has connected");
        Assert.DoesNotContain("The warm-up failed", orders.Output, StringComparison.Ordinal);
        await orders.StopAsync();

        Assert.DoesNotContain("POST /orders", orders.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("unhandled exception", orders.Output, StringComparison.Ordinal);
    }
}
