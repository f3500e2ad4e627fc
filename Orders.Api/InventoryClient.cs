using System.Globalization;
using System.Net;
using System.Text.Json;
using AspireRedis.Contracts;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Orders;

/// <summary>Calls Inventory.Api. All requests can be repeated safely, and the HTTP client retries them.</summary>
internal sealed class InventoryClient(IHttpClientFactory clients, TimeProvider clock) : IHealthCheck
{
    public const string Service = "inventory-api";

    // One client is enough for the lifetime of the service, because its handler replaces old connections by itself.
    private readonly HttpClient _http = clients.CreateClient(Service);
    private volatile Outage? _outage;

    /// <summary>Reports a reservation that got no answer, until the next one gets an answer or five minutes have passed.</summary>
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (_outage is { } outage && clock.GetUtcNow() < outage.At.AddMinutes(5))
        {
            var problem = $"The last order failed, because Inventory.Api did not answer: {outage.Reason}";
            return Task.FromResult(HealthCheckResult.Degraded(problem));
        }
        return Task.FromResult(HealthCheckResult.Healthy());
    }

    /// <summary>Reserves either all items or none.</summary>
    /// <returns>The reservation, or the reason why Inventory.Api rejected the request.</returns>
    public async Task<(Reservation? Reservation, ProblemDetails? Refusal)> ReserveAsync(string orderId, ReservationRequest request)
    {
        // PutAsJsonAsync would send the body in chunks, which takes longer to write and to read.
        using var body = new StringContent(JsonSerializer.Serialize(request, JsonSerializerOptions.Web), null, "application/json");
        using var response = await PutAsync(new Uri($"/reservations/{orderId}", UriKind.Relative), body);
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

    private async Task<HttpResponseMessage> PutAsync(Uri url, HttpContent body)
    {
        try
        {
            var response = await _http.PutAsync(url, body);
            _outage = null;
            return response;
        }
        catch (Exception e)
        {
            _outage = new Outage(e.Message, clock.GetUtcNow());
            throw;
        }
    }

    private sealed record Outage(string Reason, DateTimeOffset At);

    private sealed record ProductPage(IReadOnlyList<Product> Products);

    private sealed record Product(string Sku);
}
