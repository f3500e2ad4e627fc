using System.Globalization;
using System.Net;
using System.Text.Json;
using AspireRedis.Contracts;
using Microsoft.AspNetCore.Mvc;

namespace AspireRedis.Orders;

/// <summary>Calls Inventory.Api. All requests can be repeated safely, and the HTTP client retries them.</summary>
internal sealed class InventoryClient(IHttpClientFactory clients)
{
    public const string Service = "inventory-api";

    // One client is enough for the lifetime of the service, because its handler replaces old connections by itself.
    private readonly HttpClient _http = clients.CreateClient(Service);

    /// <summary>Reserves either all items or none.</summary>
    /// <returns>The reservation, or the reason why Inventory.Api rejected the request.</returns>
    public async Task<(Reservation? Reservation, ProblemDetails? Refusal)> ReserveAsync(string orderId, ReservationRequest request)
    {
        // PutAsJsonAsync would send the body in chunks, which takes longer to write and to read.
        using var body = new StringContent(JsonSerializer.Serialize(request, JsonSerializerOptions.Web), null, "application/json");
        using var response = await _http.PutAsync(new Uri($"/reservations/{orderId}", UriKind.Relative), body);
        if (response.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.Conflict)
        {
            return (null, await response.Content.ReadFromJsonAsync<ProblemDetails>());
        }
        response.EnsureSuccessStatusCode();
        return (await response.Content.ReadFromJsonAsync<Reservation>(), null);
    }

    /// <summary>Returns the first products.</summary>
    public async Task<IReadOnlyList<string>> FindSkusAsync(int limit)
    {
        var page = await _http.GetFromJsonAsync<ProductPage>(
            new Uri(string.Create(CultureInfo.InvariantCulture, $"/products?limit={limit}"), UriKind.Relative));
        return [.. page!.Products.Select(product => product.Sku)];
    }

    private sealed record ProductPage(IReadOnlyList<Product> Products);

    private sealed record Product(string Sku);
}
