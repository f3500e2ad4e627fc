using System.Net;
using Xunit;

namespace AspireRedis.Harness;

/// <summary>Creates products through the operators' API.</summary>
public static class ShopProducts
{
    /// <summary>Creates or replaces a product and sets its stock.</summary>
    /// <param name="http">A client that sends the operator key.</param>
    /// <param name="sku">The SKU of the product.</param>
    /// <param name="stock">The number of items on hand.</param>
    /// <param name="price">The price of one item.</param>
    /// <param name="name">The product name, or null to use the SKU.</param>
    /// <param name="inventory">The address of Inventory.Api, or null for the base address of the client.</param>
    /// <returns>201 for a new product, 200 for a replaced one.</returns>
    public static async Task<HttpStatusCode> PutProductAsync(
        this HttpClient http, string sku, int stock, decimal price = 49.90m, string? name = null, Uri? inventory = null)
    {
        var product = new Uri(inventory ?? http.BaseAddress!, $"/products/{sku}");
        using var put = await http.PutAsJsonAsync(product, new { name = name ?? sku, price });
        Assert.True(put.IsSuccessStatusCode, await put.Content.ReadAsStringAsync());
        using var counted = await http.PutAsJsonAsync($"{product}/counts/{Guid.NewGuid():N}", new { quantity = stock });
        Assert.True(counted.IsSuccessStatusCode, await counted.Content.ReadAsStringAsync());
        return put.StatusCode;
    }
}
