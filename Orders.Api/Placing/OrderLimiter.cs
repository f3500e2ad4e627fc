using System.Threading.RateLimiting;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Placing;

/// <summary>Limits the number of orders that this instance places at once. Further orders wait in the order of their arrival.</summary>
/// <remarks>
/// Without a limit, too many requests would slow each other down until all of them time out, and their retries would keep the
/// service overloaded. The two waiting times are from Ben Maurer, "Fail at Scale" (ACM Queue, 2015).
/// </remarks>
internal sealed class OrderLimiter : IHealthCheck, IDisposable
{
    // An order may wait out a pause, such as a failover. Under overload, a long queue would only make every order late.
    private static readonly TimeSpan s_maxWait = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_maxWaitInOverload = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_overloadPeriod = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_slowAfter = TimeSpan.FromSeconds(0.5);

    private readonly TimeProvider _clock;
    private readonly ConcurrencyLimiter _all;
    private readonly PartitionedRateLimiter<string> _byProduct;
    private TaskCompletionSource _nextQuickOrder = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _refusedAt;

    public OrderLimiter(IOptions<OrderOptions> options, TimeProvider clock)
    {
        var permits = options.Value.MaxConcurrency;
        var all = new ConcurrencyLimiterOptions { PermitLimit = permits, QueueLimit = options.Value.MaxQueueLength };

        // The orders for a locked product leave an eighth of the permits to the other products.
        var ofProduct = new ConcurrencyLimiterOptions { PermitLimit = Math.Max(1, permits * 7 / 8), QueueLimit = all.QueueLimit };
        _clock = clock;
        _all = new ConcurrencyLimiter(all);
        _byProduct = PartitionedRateLimiter.Create((string sku) => RateLimitPartition.GetConcurrencyLimiter(sku, _ => ofProduct));
    }

    public static IResult Refusal
        => TypedResults.Problem("Too many orders are waiting. Try again.", statusCode: StatusCodes.Status503ServiceUnavailable);

    private bool IsOverloaded => _refusedAt != 0 && _clock.GetElapsedTime(_refusedAt) < s_overloadPeriod;

    /// <summary>Runs an order when it has its permits. Returns false if the order is refused instead.</summary>
    /// <param name="skus">The products of the order.</param>
    /// <param name="placeAsync">Places the order, and returns true if it has succeeded.</param>
    /// <param name="cancellationToken">The token that ends the wait.</param>
    public async Task<bool> TryRunAsync(IEnumerable<string> skus, Func<Task<bool>> placeAsync, CancellationToken cancellationToken)
    {
        List<RateLimitLease> permits = [];
        Task<bool> order;
        try
        {
            if (!await TryAcquireAsync(skus, permits, cancellationToken))
            {
                _refusedAt = _clock.GetTimestamp();
                return false;
            }
            order = placeAsync();
            await WaitUntilDoneOrOvertakenAsync(order);
        }
        finally
        {
            permits.ForEach(permit => permit.Dispose());
        }
        await order;
        return true;
    }

    /// <summary>Reports degraded for five seconds after an order was refused.</summary>
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (IsOverloaded)
        {
            return Task.FromResult(HealthCheckResult.Degraded("Orders are refused, because too many are waiting."));
        }
        return Task.FromResult(HealthCheckResult.Healthy());
    }

    public void Dispose()
    {
        _byProduct.Dispose();
        _all.Dispose();
    }

    private async Task<bool> TryAcquireAsync(IEnumerable<string> skus, List<RateLimitLease> permits, CancellationToken aborted)
    {
        using var timeout = new CancellationTokenSource(IsOverloaded ? s_maxWaitInOverload : s_maxWait, _clock);
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(aborted, timeout.Token);
        try
        {
            // Sorting keeps two orders from waiting for each other.
            foreach (var sku in skus.Distinct().Order(StringComparer.Ordinal))
            {
                permits.Add(await _byProduct.AcquireAsync(sku, cancellationToken: waiting.Token));
                if (!permits[^1].IsAcquired)
                {
                    return false;
                }
            }
            permits.Add(await _all.AcquireAsync(cancellationToken: waiting.Token));
            return permits[^1].IsAcquired;
        }
        catch (OperationCanceledException) when (!aborted.IsCancellationRequested)
        {
            return false;
        }
    }

    /// <summary>
    /// Overload slows all orders down. So if a quick order overtakes a slow one, the slow one is waiting for a lock or a lost shard,
    /// and no longer needs its permits.
    /// </summary>
    private async Task WaitUntilDoneOrOvertakenAsync(Task<bool> order)
    {
        var overtaken = _nextQuickOrder.Task;
        Task running = order.WaitAsync(s_slowAfter, _clock);
        await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!running.IsCompletedSuccessfully)
        {
            await Task.WhenAny(order, overtaken);
            return;
        }

        // An invalid order is quick even under overload.
        var isPlaced = await order;
        if (isPlaced)
        {
            var next = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            Interlocked.Exchange(ref _nextQuickOrder, next).SetResult();
        }
    }
}
