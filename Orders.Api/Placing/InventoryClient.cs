using System.Net;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.ServiceDefaults;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Orders.Placing;

/// <summary>Either a reservation, or the reason why Inventory.Api has refused it.</summary>
internal union ReservationAnswer(Reservation, ProblemDetails);

/// <summary>Calls Inventory.Api. All requests can be repeated safely, and the HTTP client retries them.</summary>
internal sealed class InventoryClient(IHttpClientFactory clients, TimeProvider clock) : IHealthCheck
{
    public const string Service = "inventory-api";

    // One client is enough for the lifetime of the service, because its handler replaces old connections by itself.
    private readonly HttpClient _http = clients.CreateClient(Service);
    private volatile Outage? _outage;

    /// <summary>Reserves either all items or none. In Inventory.Api, <c>ReservationEndpoints</c> handles the request.</summary>
    /// <param name="orderId">The order id.</param>
    /// <param name="request">The items to reserve, and the customer or address whose quota they use.</param>
    /// <param name="customerLeft">The token after which no retry begins. It does not cancel the running attempt.</param>
    public async Task<ReservationAnswer> ReserveAsync(string orderId, ReservationRequest request, CancellationToken customerLeft)
    {
        // PutAsJsonAsync would send the body in chunks, which takes longer to write and to read.
        var json = JsonSerializer.Serialize(request, JsonSerializerOptions.Web);
        using var message = new HttpRequestMessage(HttpMethod.Put, $"/reservations/{orderId}");
        message.Content = new StringContent(json, encoding: null, "application/json");
        message.StopRetriesOn(customerLeft);
        using var response = await SendAsync(message);
        if (response.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.Conflict)
        {
            return await ReadAsync<ProblemDetails>(response);
        }
        if (response.StatusCode == HttpStatusCode.ServiceUnavailable)
        {
            throw new ServiceUnavailableException("Inventory.Api", response.Headers.RetryAfter?.Delta);
        }
        response.EnsureSuccessStatusCode();
        return await ReadAsync<Reservation>(response);
    }

    /// <summary>
    /// Reports degraded after a reservation request has failed, until the next one succeeds or five minutes
    /// have passed.
    /// </summary>
    public Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        var outage = _outage;
        if (outage is not null && clock.GetUtcNow() < outage.At.AddMinutes(5))
        {
            var problem = $"The last order failed, because Inventory.Api {outage.Reason}";
            return Task.FromResult(HealthCheckResult.Degraded(problem));
        }
        return Task.FromResult(HealthCheckResult.Healthy());
    }

    private static async Task<T> ReadAsync<T>(HttpResponseMessage response)
    {
        var body = await response.Content.ReadFromJsonAsync<T>(CancellationToken.None);
        return body ?? throw new JsonException("Inventory.Api answered with the body 'null'.");
    }

    private async Task<HttpResponseMessage> SendAsync(HttpRequestMessage message)
    {
        try
        {
            var response = await _http.SendAsync(message);
            // A wrong key or version makes all orders fail. After a 503, the health of Inventory.Api has the reason.
            var status = (int)response.StatusCode;
            var isExpected = status is 200 or 404 or 409 or 503;
            _outage = isExpected ? null : new Outage($"answered with status {status}.", clock.GetUtcNow());
            return response;
        }
        catch (Exception e)
        {
            _outage = new Outage($"did not answer: {e.Message}", clock.GetUtcNow());
            throw;
        }
    }

    private sealed record Outage(string Reason, DateTimeOffset At);
}
