using System.Net.Http.Json;
using System.Text.Json;
using System.Text.Json.Nodes;
using AspireRedis.Contracts;

namespace AspireRedis.AppHost;

/// <summary>Acts as the shop's operator and as its customers, for the commands on the dashboard.</summary>
internal sealed class ShopClient(Shop shop, ShopKeys keys)
{
    private static readonly Product s_lamp = new("lamp", "Lamp", Price: 24.50m, Stock: 200);
    private static readonly Product s_sofa = new("sofa", "Sofa", Price: 899.00m, Stock: 3);
    private static readonly Product[] s_catalogue =
    [
        new("chair", "Chair", Price: 49.90m, Stock: 100),
        new("table", "Table", Price: 199.00m, Stock: 20),
        s_lamp,
        s_sofa,
    ];

    // Send no trace headers. The AppHost records no traces, so its headers would stop the services from tracing these requests.
    private static readonly HttpClient s_http = new(new SocketsHttpHandler { ActivityHeadersPropagator = null });

    private string Products => $"{shop.UrlOf(ShopService.Inventory)}/products";

    public async Task<bool> IsEmptyAsync(CancellationToken token)
    {
        var page = await s_http.GetFromJsonAsync<JsonElement>(Products, token);
        return page.GetProperty("products").GetArrayLength() == 0;
    }

    /// <summary>Stores the products of the catalogue with their stock.</summary>
    public async Task<string> SeedAsync(CancellationToken token)
    {
        List<string> stocks = [];
        foreach (var product in s_catalogue)
        {
            await StoreAsync(product, token);
            stocks.Add($"{product.Stock} of {product.Sku}");
        }
        return $"In stock: {string.Join(", ", stocks)}.";
    }

    public async Task<string> SellSofasAsync(CancellationToken token)
    {
        await StoreAsync(s_sofa, token);
        var url = $"{shop.UrlOf(ShopService.Orders)}/products/sofa/flash-sale?buyers=50";
        var purchases = await SendAsync(HttpMethod.Post, url, body: null, token);
        var winners = purchases!.AsArray().Count(purchase => purchase!["orderId"] is not null);
        return $"{winners} of 50 buyers got one of the 3 sofas.";
    }

    /// <summary>Orders five lamps a second.</summary>
    public async Task<string> SendTrafficAsync(int seconds, CancellationToken token)
    {
        var buyers = 5 * seconds;
        await StoreAsync(s_lamp with { Stock = s_lamp.Stock + buyers }, token);
        var results = await Task.WhenAll(Enumerable.Range(0, buyers).Select(buyer => OrderLampAsync(buyer, token)));
        return $"{results.Count(isPlaced => isPlaced)} of {buyers} orders were placed.";
    }

    private async Task StoreAsync(Product product, CancellationToken token)
    {
        await SendAsync(HttpMethod.Put, $"{Products}/{product.Sku}", new { product.Name, product.Price }, token);
        await SendAsync(HttpMethod.Put, $"{Products}/{product.Sku}/counts/{Guid.NewGuid():N}", new { quantity = product.Stock }, token);
    }

    private async Task<bool> OrderLampAsync(int buyer, CancellationToken token)
    {
        await Task.Delay(TimeSpan.FromMilliseconds(200 * buyer), token);
        var order = new
        {
            userId = $"buyer-{buyer}",
            email = $"buyer-{buyer}@example.org",
            lines = new[] { new ReservationLine(s_lamp.Sku, Quantity: 1) },
        };
        using var response = await s_http.PostAsJsonAsync($"{shop.UrlOf(ShopService.Orders)}/orders", order, token);
        return response.IsSuccessStatusCode;
    }

    private async Task<JsonNode?> SendAsync(HttpMethod method, string url, object? body, CancellationToken token)
    {
        using var request = new HttpRequestMessage(method, url);
        request.Content = JsonContent.Create(body);
        request.Headers.Authorization = new("Bearer", await keys.Operator.Resource.GetValueAsync(token));
        using var response = await s_http.SendAsync(request, token);
        response.EnsureSuccessStatusCode();
        return await response.Content.ReadFromJsonAsync<JsonNode>(token);
    }

    private sealed record Product(string Sku, string Name, decimal Price, int Stock);
}
