using System.Net;
using System.Net.Sockets;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Access;

public sealed class FloodTests(ShopFixture fixture) : IClassFixture<ShopFixture>
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public Task Connection_flood_does_not_block_the_orders_of_other_clients()
        => AssertServedAsync(attackers: 60, connections: 40, orders: 5);

    [Fact]
    public async Task One_IP_address_cannot_exhaust_the_connection_limit()
    {
        await using var service = await _shop.StartAnotherAsync(
            ShopSystem.OrdersApi, KeyValuePair.Create("Requests__MaxConnections", (string?)"50"));
        var sku = await _shop.NewProductAsync(stock: 1);

        await using var flood = new Flood(service.Http.BaseAddress!, connections: 100, addresses: 1);
        await Eventually.TrueAsync(() => flood.Cut >= 100, "the service rejects connections from the attacker");

        using var newcomer = new HttpClient { BaseAddress = service.Http.BaseAddress };
        using var health = await newcomer.GetAsync(new Uri("/health", UriKind.Relative));
        Assert.Equal(HttpStatusCode.OK, health.StatusCode);
        await _shop.PlaceOrderAsync(OrderRequest.For(sku), orders: newcomer);
    }

    [Fact]
    public async Task Each_visitor_has_a_separate_limit_on_live_update_connections()
    {
        // Each address may use a tenth of these streams, which is one stream.
        await using var inventory = await _shop.StartAnotherAsync(
            ShopSystem.InventoryApi, KeyValuePair.Create("Live__MaxStreams", (string?)"10"));
        await using var orders = await _shop.StartAnotherAsync(
            ShopSystem.OrdersApi, KeyValuePair.Create("services__inventory-api__http__0", (string?)inventory.Http.BaseAddress!.ToString()));
        using var visitor = ClientFrom("127.0.1.1", orders);
        using var another = ClientFrom("127.0.1.2", orders);
        using var direct = ClientFrom("127.0.1.3", inventory);

        foreach (var client in new[] { visitor, another, direct })
        {
            using var first = await OpenAsync(client, forwardedFor: null);
            using var second = await OpenAsync(client, forwardedFor: null);
            using var disguised = await OpenAsync(client, forwardedFor: "203.0.113.7");
            Assert.Equal([HttpStatusCode.OK, HttpStatusCode.ServiceUnavailable, HttpStatusCode.ServiceUnavailable],
                [first.StatusCode, second.StatusCode, disguised.StatusCode]);
            Assert.Equal(TimeSpan.FromSeconds(5), second.Headers.RetryAfter?.Delta);
        }

        static async Task<HttpResponseMessage> OpenAsync(HttpClient client, string? forwardedFor)
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, "/product-stream");
            request.Headers.Add("X-Forwarded-For", forwardedFor is null ? [] : [forwardedFor]);
            return await client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
        }
    }

    [Fact]
    [Trait("Speed", "Long")]
    public Task Flood_of_2000_connections_does_not_block_the_orders_of_other_clients()
        => AssertServedAsync(attackers: 3000, connections: 2000, orders: 100);

    private static HttpClient ClientFrom(string address, ServiceInstance service)
        => new(new SocketsHttpHandler
        {
            ConnectCallback = async (context, cancellationToken) =>
            {
                var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
                socket.Bind(new IPEndPoint(IPAddress.Parse(address), 0));
                await socket.ConnectAsync(context.DnsEndPoint, cancellationToken);
                return new NetworkStream(socket, ownsSocket: true);
            },
        }) { BaseAddress = service.Http.BaseAddress };

    private async Task AssertServedAsync(int attackers, int connections, int orders)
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
