using System.Threading.RateLimiting;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Placing;

/// <summary>Limits the number of orders that this instance places at once. Further orders wait in a queue.</summary>
/// <remarks>
/// After an outage, all waiting customers retry together. Without a limit, their requests would slow each other down until
/// all of them time out, and the next retries would keep the service overloaded.
/// </remarks>
internal sealed class OrderLimiter(IOptions<OrderOptions> options) : IMiddleware, IDisposable
{
    private readonly ConcurrencyLimiter _limiter = new(new()
    {
        PermitLimit = options.Value.MaxConcurrency,
        QueueLimit = options.Value.MaxQueueLength,

        // The oldest request is the most likely to time out before its order is placed.
        QueueProcessingOrder = QueueProcessingOrder.NewestFirst,
    });

    public async Task InvokeAsync(HttpContext context, RequestDelegate next)
    {
        // POST /orders is the only endpoint of this service that has a rate limit.
        if (context.GetEndpoint()?.Metadata.GetMetadata<EnableRateLimitingAttribute>() is null)
        {
            await next(context);
            return;
        }

        // Read the body first, so that a client that sends slowly cannot hold a permit.
        context.Request.EnableBuffering(bufferThreshold: int.MaxValue);
        await context.Request.Body.DrainAsync(context.RequestAborted);
        context.Request.Body.Position = 0;

        using var permit = await _limiter.AcquireAsync(cancellationToken: context.RequestAborted);
        if (!permit.IsAcquired)
        {
            await TypedResults.Problem("Too many orders are waiting. Try again.", statusCode: StatusCodes.Status503ServiceUnavailable)
                .ExecuteAsync(context);
            return;
        }

        await next(context);
    }

    public void Dispose() => _limiter.Dispose();
}
