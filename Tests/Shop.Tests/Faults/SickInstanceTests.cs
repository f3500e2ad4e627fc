using System.Net;
using System.Net.Sockets;
using System.Text;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Shop.Tests.Faults;

/// <summary>Checks that one sick instance or one lost caller does not look like an outage of the shop.</summary>
public sealed class SickInstanceTests(ShopFixture fixture) : IClassFixture<ShopFixture>
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Orders_bypass_an_instance_that_has_lost_Redis()
    {
        var skus = await Task.WhenAll(Enumerable.Range(0, 30).Select(_ => _shop.NewProductAsync(stock: 1)));
        await using var lost = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 }.ForShop());
        await using var sick = await _shop.StartAnotherAsync(ShopSystem.InventoryApi, [new(LocalShop.RedisSetting, lost.ConnectionString)]);
        await using var orders = await _shop.StartAnotherAsync(ShopSystem.OrdersApi, [new("services__inventory-api__http__1", sick.Url)]);
        lost.Server.Kill();
        var delays = await Task.WhenAll(Enumerable.Range(0, 500).Select(number => GetDelayAsync(sick.Http, $"/products/item{number}")));
        Assert.InRange(delays.Max(), TimeSpan.FromSeconds(10), TimeSpan.MaxValue);

        var placed = await Task.WhenAll(skus.Select(sku => _shop.PlaceOrderAsync(OrderRequest.For(sku), orders: orders.Http)));

        Assert.Equal(30, placed.DistinctBy(order => order.OrderId).Count());
    }

    [Fact]
    public async Task Callers_that_reset_their_connections_are_no_outage()
    {
        await using var orders = await _shop.StartAnotherAsync(ShopSystem.OrdersApi);
        var log = ((HostedService)orders.Running).Log;
        log.Lines.Clear();

        for (var i = 0; i < 100; i++)
        {
            await ResetDuringBodyAsync(orders.Port);
        }

        // The service stops only after all requests have ended.
        await orders.StopAsync();
        var aboutRequests = log.Lines.Where(
            line => line.Category.Contains("FailureLog") || line.Category.StartsWith("Microsoft.AspNetCore", StringComparison.Ordinal));
        Assert.Empty(aboutRequests.Where(line => line.Level >= LogLevel.Warning).Select(line => line.Text));
    }

    private static async Task<TimeSpan> GetDelayAsync(HttpClient http, string path)
    {
        using var response = await http.GetAsync(path);
        return response.Headers.RetryAfter?.Delta ?? TimeSpan.Zero;
    }

    private static async Task ResetDuringBodyAsync(int port)
    {
        const string Headers = "POST /orders HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
            + "Content-Length: 1000\r\nExpect: 100-continue\r\n\r\n";
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, port);
        await socket.SendAsync(Encoding.ASCII.GetBytes(Headers));

        // The server sends this status when the service begins to read the body.
        var reply = new byte[100];
        var length = await socket.ReceiveAsync(reply).WaitAsync(Eventually.DefaultBound);
        Assert.StartsWith("HTTP/1.1 100", Encoding.ASCII.GetString(reply, 0, length), StringComparison.Ordinal);

        // Without time to linger, closing sends a reset.
        socket.Close(timeout: 0);
    }
}
