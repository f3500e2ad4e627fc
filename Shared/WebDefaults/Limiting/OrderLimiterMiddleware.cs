using System.Text.Json;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http.Features;

namespace AspireRedis.WebDefaults;

/// <summary>The metadata of an endpoint with <see cref="OrderLimiterExtensions.LimitConcurrentOrders"/>.</summary>
internal sealed record LimitedEndpoint(Type BodyType, Func<object, IEnumerable<string>> FindSkus);

/// <summary>Passes each request for a <see cref="LimitedEndpoint"/> through the <see cref="OrderLimiter"/>.</summary>
/// <remarks>It runs before the request claims its idempotency key, so that a refusal costs Redis nothing.</remarks>
internal sealed class OrderLimiterMiddleware(RequestDelegate next, OrderLimiter limiter, RetryAfterSchedule retryAfter)
{
    public async Task InvokeAsync(HttpContext http)
    {
        if (http.GetEndpoint()?.Metadata.GetMetadata<LimitedEndpoint>() is not { } endpoint)
        {
            await next(http);
            return;
        }

        // Read the body first, so that a client that sends slowly cannot hold a permit.
        var skus = await ReadSkusAsync(http, endpoint);
        http.RequestServices.GetRequiredService<CustomerConnection>().Closed = http.RequestAborted;

        var admission = await limiter.TryRunAsync(skus, () => RunEndpointAsync(http), http.RequestAborted);
        if (admission == Admission.Admitted)
        {
            return;
        }
        if (admission == Admission.Overloaded)
        {
            retryAfter.SetHeader(http.Response);
        }
        await OrderLimiter.Refusal.ExecuteAsync(http);
    }

    /// <exception cref="BadHttpRequestException">The body is not valid JSON.</exception>
    private static async Task<IEnumerable<string>> ReadSkusAsync(HttpContext http, LimitedEndpoint endpoint)
    {
        var request = http.Request;
        if (http.Features.Get<IHttpRequestBodyDetectionFeature>() is { CanHaveBody: false })
        {
            return [];
        }
        if (!request.HasJsonContentType())
        {
            throw new BadHttpRequestException("The body is not JSON.", StatusCodes.Status415UnsupportedMediaType);
        }

        // The endpoint reads the body again.
        request.EnableBuffering(bufferThreshold: int.MaxValue);
        try
        {
            var body = await request.ReadFromJsonAsync(endpoint.BodyType, http.RequestAborted)
                ?? throw new BadHttpRequestException("The body is null.");
            request.Body.Position = 0;
            return endpoint.FindSkus(body);
        }
        catch (JsonException e)
        {
            throw new BadHttpRequestException("The body is not valid.", e);
        }
    }

    /// <summary>Returns true if the request has created an order.</summary>
    private async Task<bool> RunEndpointAsync(HttpContext http)
    {
        await next(http);

        // A refusal or a replayed response is quick even under overload.
        var isReplayed = http.Response.Headers.ContainsKey("Idempotent-Replayed");
        return http.Response.StatusCode == StatusCodes.Status201Created && !isReplayed;
    }
}
