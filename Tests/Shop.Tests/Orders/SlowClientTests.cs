using System.Net.Sockets;
using System.Text;

namespace AspireRedis.Shop.Tests.Orders;

public sealed class SlowClientTests
{
    [Fact]
    public async Task Client_that_sends_its_body_slowly_holds_no_permit()
    {
        await using var shop = await ShopSystem.StartInMemoryAsync(
            isManual: false, new("Orders__MaxConcurrency", "1"), new("Orders__MaxQueueLength", "0"));
        var sku = await shop.NewProductAsync(stock: 1);
        var address = shop.OrdersInstance.Address;
        using var slow = new TcpClient(address.Host, address.Port);
        using var reader = new StreamReader(slow.GetStream());

        // The server sends this interim response when it begins to read the body.
        await slow.GetStream().WriteAsync(Encoding.ASCII.GetBytes(
            "POST /orders HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"));
        Assert.Equal("HTTP/1.1 100 Continue", await reader.ReadLineAsync());

        await shop.PlaceOrderAsync(OrderRequest.For(sku));
    }
}
