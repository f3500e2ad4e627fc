using System.Text.Json;
using System.Threading.RateLimiting;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Placing;

/// <summary>Limits the number of orders that this instance places at once. Further orders wait briefly, and then get 503.</summary>
/// <remarks>
/// Without a limit, too many requests would slow each other down until all of them time out, and their retries would keep the
/// service overloaded. An order that waits for a locked product or an unreachable shard needs no processor, so it counts among
/// the <see cref="SlowOrders"/> instead.
/// </remarks>
internal sealed class OrderLimiter(IOptions<OrderOptions> options, TimeProvider clock) : IMiddleware, IHealthCheck, IDisposable
{
    private const int MaxLines = 20;

    private static readonly TimeSpan s_slowAfter = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_maxWait = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_degradedPeriod = TimeSpan.FromSeconds(5);

    private readonly SlowOrders _slow = new(options.Value.MaxConcurrency);
    private readonly ConcurrencyLimiter _limiter = new(new()
    {
        PermitLimit = options.Value.MaxConcurrency,
        QueueLimit = options.Value.MaxQueueLength,

        // The oldest request is the most likely to time out before its order is placed.
        QueueProcessingOrder = QueueProcessingOrder.NewestFirst,
    });

    private long _refusedAt;

    // A quarter of the permits is reserved for the products that are not slow.
    private bool HasSparePermits => _limiter.GetStatistics()!.CurrentAvailablePermits > options.Value.MaxConcurrency / 4;

    /// <summary>Reports degraded for five seconds after an order was refused.</summary>
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var isOverloaded = _refusedAt != 0 && clock.GetElapsedTime(_refusedAt) < s_degradedPeriod;
        var result = isOverloaded ? HealthCheckResult.Degraded("Orders are refused, because too many are waiting.") : HealthCheckResult.Healthy();
        return Task.FromResult(result);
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
        var skus = await ReadSkusAsync(context);
        var isSlow = _slow.Contains(skus);
        if (isSlow && _slow.TryAdd(skus))
        {
            await FinishAsSlowAsync(PlaceAsync(), skus);
            return;
        }

        // All products are slow while a service starts. That is no reason to refuse orders for which there is room.
        if (isSlow && !HasSparePermits)
        {
            await RefuseAsync(context);
            return;
        }

        using var permit = await TryAcquireAsync(context.RequestAborted);
        if (permit is not { IsAcquired: true })
        {
            await RefuseAsync(context);
            return;
        }

        var order = PlaceAsync();
        await order.WaitAsync(s_slowAfter, clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (order.IsCompleted || !_slow.TryAdd(skus))
        {
            await order;
            return;
        }

        permit.Dispose();
        await FinishAsSlowAsync(order, skus);

        async Task PlaceAsync() => await next(context);
    }

    public void Dispose() => _limiter.Dispose();

    private static async Task<string[]> ReadSkusAsync(HttpContext context)
    {
        context.Request.EnableBuffering(bufferThreshold: int.MaxValue);
        var body = context.Request.Body;
        await body.DrainAsync(context.RequestAborted);
        try
        {
            body.Position = 0;
            var order = await JsonSerializer.DeserializeAsync<PlaceOrderRequest>(body, JsonSerializerOptions.Web);
            var lines = order?.Lines ?? [];
            return [.. lines.Take(MaxLines).Select(line => line?.Sku).OfType<string>().Distinct()];
        }
        catch (JsonException)
        {
            // The endpoint reports the invalid JSON to the client.
            return [];
        }
        finally
        {
            body.Position = 0;
        }
    }

    private async Task<RateLimitLease?> TryAcquireAsync(CancellationToken aborted)
    {
        using var timeout = new CancellationTokenSource(s_maxWait, clock);
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(aborted, timeout.Token);
        try
        {
            return await _limiter.AcquireAsync(cancellationToken: waiting.Token);
        }
        catch (OperationCanceledException) when (!aborted.IsCancellationRequested)
        {
            return null;
        }
    }

    private async Task FinishAsSlowAsync(Task order, string[] skus)
    {
        try
        {
            await order;
        }
        finally
        {
            _slow.Remove(skus);
        }
    }

    private Task RefuseAsync(HttpContext context)
    {
        _refusedAt = clock.GetTimestamp();
        return TypedResults.Problem("Too many orders are waiting. Try again.", statusCode: StatusCodes.Status503ServiceUnavailable)
            .ExecuteAsync(context);
    }
}
