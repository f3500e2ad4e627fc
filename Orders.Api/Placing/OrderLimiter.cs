using System.Threading.RateLimiting;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Placing;

/// <summary>Limits the number of orders that this instance places at once. Further orders wait in a queue.</summary>
/// <remarks>
/// After an outage, all waiting customers retry together. Without a limit, their requests would slow each other down until
/// all of them time out, and the next retries would keep the service overloaded.
/// </remarks>
internal sealed class OrderLimiter(IOptions<OrderOptions> options, TimeProvider clock) : IMiddleware, IHealthCheck, IDisposable
{
    private static readonly TimeSpan s_maxPermitTime = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_maxBusyTime = TimeSpan.FromSeconds(5);

    private readonly ConcurrencyLimiter _limiter = new(new()
    {
        PermitLimit = options.Value.MaxConcurrency,
        QueueLimit = options.Value.MaxQueueLength,

        // The oldest request is the most likely to time out before its order is placed.
        QueueProcessingOrder = QueueProcessingOrder.NewestFirst,
    });

    private long _queueWasEmptyAt;

    private long QueueLength => _limiter.GetStatistics()!.CurrentQueuedCount;

    /// <summary>Reports degraded if orders have been queuing continuously for at least five seconds.</summary>
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var waiting = QueueLength;
        var isOverloaded = waiting > 0 && clock.GetElapsedTime(_queueWasEmptyAt) >= s_maxBusyTime;
        return Task.FromResult(isOverloaded ? HealthCheckResult.Degraded($"Orders in the queue: {waiting}.") : HealthCheckResult.Healthy());
    }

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

        if (QueueLength == 0)
        {
            _queueWasEmptyAt = clock.GetTimestamp();
        }

        using var permit = await _limiter.AcquireAsync(cancellationToken: context.RequestAborted);
        if (!permit.IsAcquired)
        {
            await TypedResults.Problem("Too many orders are waiting. Try again.", statusCode: StatusCodes.Status503ServiceUnavailable)
                .ExecuteAsync(context);
            return;
        }

        // A slow order is probably waiting for a locked product or an unreachable shard. Release its permit, so that others can run.
        var order = next(context);
        await order.WaitAsync(s_maxPermitTime, clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        permit.Dispose();
        await order;
    }

    public void Dispose() => _limiter.Dispose();
}
