using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Access;

/// <summary>Tests that an anonymous visitor neither harms the shop nor learns about its customers.</summary>
public sealed class VisitorTests(ShopFixture fixture) : IClassFixture<ShopFixture>
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Theory]
    [InlineData("GET /products", "Content-Length: 60000\r\n\r\n")]
    [InlineData("GET /product-stream", "Transfer-Encoding: chunked\r\n\r\nffff\r\n")]
    [InlineData("POST /products/a/stocktake", "Content-Length: 60000\r\n\r\n")]
    public async Task Request_with_an_unfinished_body_is_not_forwarded(string request, string framing)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, _shop.Orders.BaseAddress!.Port);
        using var reader = new StreamReader(client.GetStream());

        var text = $"{request} HTTP/1.1\r\nHost: localhost\r\n{framing}{new string('x', 9000)}";
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(text));

        var line = await reader.ReadLineAsync().WaitAsync(Eventually.DefaultBound);
        Assert.Equal("HTTP/1.1 400 Bad Request", line);
        while (line is not (null or ['{', ..]))
        {
            line = await reader.ReadLineAsync().WaitAsync(Eventually.DefaultBound);
        }
        Assert.Contains("must not have a body", line, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Odd_header_of_a_visitor_is_no_failure_of_the_inventory()
    {
        using var visitor = new HttpClient(new SocketsHttpHandler { RequestHeaderEncodingSelector = (_, _) => Encoding.UTF8 });
        visitor.DefaultRequestHeaders.Add("X-Name", "Zoë");

        using var response = await visitor.GetAsync(new Uri(_shop.Orders.BaseAddress!, "/products"));

        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
    }

    [Fact]
    public async Task Timeouts_of_browsing_do_not_open_the_circuit_breaker_of_reservations()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        await using var inventory = await InventoryProxy.StartAsync(_shop.InventoryInstance.Url);
        await using var orders = await _shop.StartAnotherAsync(ShopSystem.OrdersApi, inventory.Setting);

        // The first response comes when the breaker has opened.
        var browsing = Enumerable.Range(0, 10).Select(_ => orders.Http.GetAsync("/products")).ToList();
        using var failure = await await Task.WhenAny(browsing);

        Assert.Equal(HttpStatusCode.BadGateway, failure.StatusCode);
        await _shop.PlaceOrderAsync(OrderRequest.For(sku), orders: orders.Http);
        orders.Http.CancelPendingRequests();
    }

    [Fact]
    public async Task Id_of_an_order_does_not_reveal_its_customer()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var placed = await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: "customer-4711"));
        using var visitor = new HttpClient { BaseAddress = _shop.Orders.BaseAddress };

        var forVisitor = await visitor.GetFromJsonAsync<JsonElement>($"/orders/{placed.OrderId}");
        var forOperator = await _shop.Orders.GetFromJsonAsync<JsonElement>($"/orders/{placed.OrderId}");

        Assert.Null(forVisitor.GetProperty("userId").GetString());
        Assert.Equal("customer-4711", forOperator.GetProperty("userId").GetString());
    }
}
