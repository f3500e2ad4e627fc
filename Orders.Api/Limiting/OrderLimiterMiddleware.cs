using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders.Placing;

namespace AspireRedis.Orders.Limiting;

/// <summary>Tells the endpoint when the customer disconnects. <see cref="OrderLimiterMiddleware"/> adds it to the request.</summary>
/// <param name="Closed">The original <c>RequestAborted</c>. An idempotent endpoint sees that token cancelled only 30 s later.</param>
internal sealed record CustomerConnection(CancellationToken Closed);

/// <summary>Passes each request for an order through the <see cref="OrderLimiter"/>.</summary>
/// <remarks>It runs before the request claims its idempotency key, so that a refusal costs Redis nothing.</remarks>
internal sealed class OrderLimiterMiddleware(RequestDelegate next, OrderLimiter limiter, RetryAfterSchedule retryAfter)
{
    public async Task InvokeAsync(HttpContext http)
    {
        if (!PlaceOrderEndpoint.Handles(http))
        {
            await next(http);
            return;
        }

        // Read the body first, so that a client that sends slowly cannot hold a permit.
        var order = await PlaceOrderRequest.BindAsync(http);
        http.Features.Set(new CustomerConnection(http.RequestAborted));

        var admission = await limiter.TryRunAsync(FindSkus(order), () => RunEndpointAsync(http), http.RequestAborted);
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

    /// <summary>Returns the valid SKUs of a request that has not been validated yet.</summary>
    private static IEnumerable<string> FindSkus(PlaceOrderRequest? order)
    {
        var lines = order?.Lines ?? [];
        var skus = lines.Take(PlaceOrderRequest.MaxLines).Select(line => line?.Sku).OfType<string>();
        return skus.Where(Sku.IsValid);
    }

    /// <summary>Returns true if the request has created an order.</summary>
    private async Task<bool> RunEndpointAsync(HttpContext http)
    {
        await next(http);

        // A refusal or a replayed response is quick even under overload.
        var isReplayed = PlaceOrderEndpoint.IsReplayed(http);
        return http.Response.StatusCode == StatusCodes.Status201Created && !isReplayed;
    }
}
