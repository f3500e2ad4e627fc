using System.Net.Http.Json;
using System.Text.Json;
using AspireRedis.Contracts;

namespace AspireRedis.AppHost;

/// <summary>Acts as the shop's operator and as its customers, for the commands on the dashboard.</summary>
internal sealed class ShopClient(Shop shop, ShopKeys keys)
{
    private static readonly (string Sku, string Name, decimal Price, int Stock)[] s_catalogue =
    [
        ("chair", "Chair", 49.90m, 100), ("table", "Table", 199.00m, 20), ("lamp", "Lamp", 24.50m, 200), ("sofa", "Sofa", 899.00m, 3),
    ];

    // Send no trace headers. The AppHost records no traces, so its headers would stop the services from tracing these requests.
    private static readonly HttpClient s_http = new(new SocketsHttpHandler { ActivityHeadersPropagator = null });

    private string Products => $"{shop.UrlOf(ShopService.Inventory)}/products";

    public async Task<bool> IsEmptyAsync(CancellationToken token)
        => (await s_http.GetFromJsonAsync<JsonElement>(Products, token)).GetProperty("products").GetArrayLength() == 0;

    /// <summary>Stores the products of the catalogue with their stock; only one of them if a SKU is given.</summary>
    public async Task<string> SeedAsync(string? only, CancellationToken token)
    {
        foreach (var (sku, name, price, stock) in s_catalogue.Where(product => product.Sku == (only ?? product.Sku)))
        {
            await PutAsync(sku, new { name, price }, token);
            await PutAsync($"{sku}/counts/{Guid.NewGuid():N}", new { quantity = stock }, token);
        }
        return $"In stock: {string.Join(", ", s_catalogue.Select(product => $"{product.Stock} of {product.Sku}"))}.";
    }

    public async Task<string> SellSofasAsync(CancellationToken token)
    {
        await SeedAsync("sofa", token);
        // A free lock has no waiters, and three sofas could be sold before two buyers meet. The stocktake holds the lock as they arrive.
        var stocktake = SendAsync(HttpMethod.Post, "sofa/stocktake", content: null, keys.Service, token);
        var orders = await Task.WhenAll(Enumerable.Range(0, 50).Select(buyer => OrderAsync("sofa", buyer, token)));
        await stocktake;
        return $"{orders.Count(isPlaced => isPlaced)} of 50 buyers got one of the 3 sofas.";
    }

    /// <summary>Orders five lamps a second.</summary>
    public async Task<string> SendTrafficAsync(int seconds, CancellationToken token)
    {
        await SeedAsync("lamp", token);
        await PutAsync($"lamp/deliveries/{Guid.NewGuid():N}", new { quantity = 5 * seconds }, token);
        var orders = await Task.WhenAll(Enumerable.Range(0, 5 * seconds).Select(async buyer =>
        {
            await Task.Delay(200 * buyer, token);
            return await OrderAsync("lamp", buyer, token);
        }));
        return $"{orders.Count(isPlaced => isPlaced)} of {orders.Length} orders were placed.";
    }

    private async Task<bool> OrderAsync(string sku, int buyer, CancellationToken token)
    {
        using var response = await s_http.PostAsJsonAsync($"{shop.UrlOf(ShopService.Orders)}/orders",
            new { userId = $"buyer-{buyer}", email = $"buyer-{buyer}@example.org", lines = new[] { new { sku, quantity = 1 } } }, token);
        return response.IsSuccessStatusCode;
    }

    private Task PutAsync(string path, object body, CancellationToken token)
        => SendAsync(HttpMethod.Put, path, JsonContent.Create(body), keys.Operator, token);

    private async Task SendAsync(
        HttpMethod method, string path, HttpContent? content, IResourceBuilder<ParameterResource> key, CancellationToken token)
    {
        using var request = new HttpRequestMessage(method, $"{Products}/{path}") { Content = content };
        request.Headers.Authorization = new("Bearer", await key.Resource.GetValueAsync(token));
        using var response = (await s_http.SendAsync(request, token)).EnsureSuccessStatusCode();
    }
}
