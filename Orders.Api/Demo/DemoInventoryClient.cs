using System.Net;
using AspireRedis.Orders.Placing;
using Microsoft.AspNetCore.Mvc;

namespace AspireRedis.Orders.Demo;

/// <summary>Calls the endpoints of Inventory.Api that only the flash sale and the system view need.</summary>
internal sealed class DemoInventoryClient(IHttpClientFactory clients)
{
    private readonly HttpClient _http = clients.CreateClient(InventoryClient.Service);

    /// <summary>Returns the problem with which Inventory.Api answers for an unknown SKU; null for any other SKU.</summary>
    public async Task<ProblemDetails?> FindRefusalAsync(string sku, CancellationToken cancellationToken)
    {
        using var response = await _http.GetAsync(new Uri($"/products/{sku}", UriKind.Relative), cancellationToken);
        if (response.StatusCode != HttpStatusCode.NotFound)
        {
            return null;
        }
        return await response.Content.ReadFromJsonAsync<ProblemDetails>(cancellationToken);
    }

    /// <summary>Holds a product's lock for a few seconds. Ignores a refusal.</summary>
    public async Task TakeStockAsync(string sku, CancellationToken cancellationToken)
    {
        var url = new Uri($"/products/{sku}/stocktake", UriKind.Relative);
        using var response = await _http.PostAsync(url, content: null, cancellationToken);
    }

    /// <summary>Adds a few items if a product is sold out. Ignores a refusal, because only Development has this endpoint.</summary>
    public async Task RestockAsync(string sku, CancellationToken cancellationToken)
    {
        var url = new Uri($"/products/{sku}/restock", UriKind.Relative);
        using var response = await _http.PostAsync(url, content: null, cancellationToken);
    }

    /// <summary>Returns the first SKUs in the catalogue.</summary>
    public async Task<IReadOnlyList<string>> FindSkusAsync(int limit)
    {
        var page = await _http.GetFromJsonAsync<ProductPage>($"/products?limit={limit}");
        return [.. page!.Products.Select(product => product.Sku)];
    }

    private sealed record ProductPage(IReadOnlyList<Product> Products);

    private sealed record Product(string Sku);
}
