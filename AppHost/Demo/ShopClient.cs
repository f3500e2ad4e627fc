using System.Diagnostics;
using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using AspireRedis.Contracts;

namespace AspireRedis.AppHost;

/// <summary>Acts as the shop's operator and as its customers, for the commands on the dashboard.</summary>
/// <remarks>A method throws an <see cref="InvalidOperationException"/> unless all its steps have succeeded.</remarks>
internal sealed class ShopClient(Shop shop, ShopKeys keys)
{
    private const int MaxFloodRequests = 10_000;

    private static readonly TimeSpan s_rebuildTimeout = TimeSpan.FromSeconds(30);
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
        var winners = purchases!.AsArray().Count(purchase => (string?)purchase!["status"] == "confirmed");
        var summary = $"{winners} of 50 buyers got one of the 3 sofas.";
        var failures = purchases.AsArray().Count(purchase => purchase!["orderId"] is null && (bool?)purchase["isOutOfStock"] != true);
        return failures == 0 ? summary : throw new InvalidOperationException($"{summary} {failures} got an error or no answer.");
    }

    public async Task<string> RebuildSalesAsync(CancellationToken token)
    {
        var url = $"{Products}/{s_sofa.Sku}/sales";
        var before = await s_http.GetFromJsonAsync<Sales>(url, token);
        if (before!.UnitsSold == 0)
        {
            throw new InvalidOperationException("No sofa has been sold yet. Start a sale first.");
        }

        using var request = await CreateRequestAsync(HttpMethod.Post, $"{shop.UrlOf(ShopService.Inventory)}/sales/rebuild", token);
        using var response = await s_http.SendAsync(request, token);
        response.EnsureSuccessStatusCode();

        var watch = Stopwatch.StartNew();
        while (watch.Elapsed < s_rebuildTimeout)
        {
            // Nobody reads half-built figures: the request waits for the rebuild, and gets 503 if that takes too long.
            using var rebuilt = await s_http.GetAsync(url, token);
            if (rebuilt.StatusCode != HttpStatusCode.ServiceUnavailable)
            {
                var after = await rebuilt.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<Sales>(token);
                return $"Sofas sold: {before.UnitsSold} before the rebuild, and {after!.UnitsSold} counted again from the events.";
            }
            await Task.Delay(TimeSpan.FromSeconds(1), token);
        }
        throw new InvalidOperationException("The rebuild has not ended in time. The page for operators shows its progress.");
    }

    public async Task<string> ExceedRateLimitAsync(CancellationToken token)
    {
        for (var sent = 0; sent < MaxFloodRequests; sent++)
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, $"{shop.UrlOf(ShopService.Orders)}/orders");
            request.Content = JsonContent.Create(new { });
            // The flags 00 turn off tracing, so that these requests do not displace the traces of real orders.
            request.Headers.Add("traceparent", $"00-{ActivityTraceId.CreateRandom()}-{ActivitySpanId.CreateRandom()}-00");
            using var response = await s_http.SendAsync(request, token);
            if (response.StatusCode == HttpStatusCode.TooManyRequests)
            {
                return $"The rate limit let {sent} requests pass. The next one got 429, with Retry-After: {response.Headers.RetryAfter}.";
            }
        }
        throw new InvalidOperationException($"The rate limit let all {MaxFloodRequests} requests pass.");
    }

    /// <summary>Orders five lamps a second.</summary>
    public async Task<string> SendTrafficAsync(int seconds, CancellationToken token)
    {
        var buyers = 5 * seconds;
        await StoreAsync(s_lamp with { Stock = s_lamp.Stock + buyers }, token);
        var results = await Task.WhenAll(Enumerable.Range(0, buyers).Select(buyer => OrderLampAsync(buyer, token)));
        var placed = results.Count(isPlaced => isPlaced == true);
        var summary = $"{placed} of {buyers} orders were placed.";
        if (placed == buyers)
        {
            return summary;
        }

        var unknown = results.Count(isPlaced => isPlaced is null);
        throw new InvalidOperationException(unknown == 0 ? summary : $"{summary} The outcome of {unknown} is unknown.");
    }

    private async Task StoreAsync(Product product, CancellationToken token)
    {
        await SendAsync(HttpMethod.Put, $"{Products}/{product.Sku}", new { product.Name, product.Price }, token);
        await SendAsync(HttpMethod.Put, $"{Products}/{product.Sku}/counts/{Guid.NewGuid():N}", new { quantity = product.Stock }, token);
    }

    private async Task<bool?> OrderLampAsync(int buyer, CancellationToken token)
    {
        await Task.Delay(TimeSpan.FromMilliseconds(200 * buyer), token);
        var order = new
        {
            userId = $"buyer-{buyer}",
            email = $"buyer-{buyer}@example.org",
            lines = new[] { new ReservationLine(s_lamp.Sku, Quantity: 1) },
        };
        return await RepeatedOrder.PlaceAsync(s_http, $"{shop.UrlOf(ShopService.Orders)}/orders", order, token);
    }

    private async Task<JsonNode?> SendAsync(HttpMethod method, string url, object? body, CancellationToken token)
    {
        using var request = await CreateRequestAsync(method, url, token);
        request.Content = JsonContent.Create(body);
        using var response = await s_http.SendAsync(request, token);
        response.EnsureSuccessStatusCode();
        return await response.Content.ReadFromJsonAsync<JsonNode>(token);
    }

    private async Task<HttpRequestMessage> CreateRequestAsync(HttpMethod method, string url, CancellationToken token)
    {
        var key = await keys.Operator.Resource.GetValueAsync(token);
        return new HttpRequestMessage(method, url) { Headers = { Authorization = new("Bearer", key) } };
    }

    private sealed record Sales(long UnitsSold);

    private sealed record Product(string Sku, string Name, decimal Price, int Stock);
}
