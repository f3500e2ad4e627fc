using System.Threading.RateLimiting;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;

namespace AspireRedis.WebDefaults;

/// <summary>Specifies whether the <see cref="OrderLimiter"/> has run an order, or why it has refused the order.</summary>
public enum Admission
{
    /// <summary>The order has run.</summary>
    Admitted,

    /// <summary>Too many orders wait for the same product.</summary>
    ProductBusy,

    /// <summary>Too many orders wait for this instance.</summary>
    Overloaded,
}

/// <summary>Limits the number of orders that this instance places at once. Further orders wait in the order of their arrival.</summary>
/// <remarks>
/// <para>
/// Without a limit, too many requests would slow each other down until all of them time out, and their retries would keep the
/// service overloaded. The two waiting times are from Ben Maurer, "Fail at Scale" (ACM Queue, 2015).
/// </para>
/// <para>
/// Overload slows all orders down. So an order that is slow while another is quick must be stalled, by a lock or a lost shard.
/// It needs no processor, and continues without its permits.
/// </para>
/// </remarks>
public sealed class OrderLimiter : IHealthCheck, IDisposable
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
    private long _admittedAt;
    private long _refusedAt;

    public OrderLimiter(IOptions<OrderLimiterOptions> options, TimeProvider clock)
    {
        var permits = options.Value.MaxConcurrency;
        var all = new ConcurrencyLimiterOptions { PermitLimit = permits, QueueLimit = options.Value.MaxQueueLength };

        // The orders for a locked product leave an eighth of the permits to the other products.
        var ofProduct = new ConcurrencyLimiterOptions { PermitLimit = Math.Max(1, permits * 7 / 8), QueueLimit = all.QueueLimit };
        _clock = clock;
        _admittedAt = clock.GetTimestamp();
        _all = new ConcurrencyLimiter(all);
        _byProduct = PartitionedRateLimiter.Create((string sku) => RateLimitPartition.GetConcurrencyLimiter(sku, _ => ofProduct));
    }

    public static IResult Refusal
        => TypedResults.Problem("Too many orders are waiting. Try again.", statusCode: StatusCodes.Status503ServiceUnavailable);

    private bool IsOverloaded => _refusedAt != 0 && _clock.GetElapsedTime(_refusedAt) < s_overloadPeriod;

    /// <summary>Runs an order when it has its permits, or refuses it.</summary>
    /// <param name="skus">The products of the order.</param>
    /// <param name="placeAsync">Places the order, and returns true if it has created a new one.</param>
    /// <param name="cancellationToken">The token that ends the wait.</param>
    public async Task<Admission> TryRunAsync(IEnumerable<string> skus, Func<Task<bool>> placeAsync, CancellationToken cancellationToken)
    {
        List<RateLimitLease> permits = [];
        Task<bool> order;
        try
        {
            var admission = await TryAcquireAsync(skus, permits, cancellationToken);
            if (admission != Admission.Admitted)
            {
                _refusedAt = _clock.GetTimestamp();
                return admission;
            }
            _admittedAt = _clock.GetTimestamp();
            var anotherWasQuick = _nextQuickOrder.Task;
            order = placeAsync();
            if (await IsPlacedQuicklyAsync(order))
            {
                ReleaseStalledOrders();
            }
            await Task.WhenAny(order, anotherWasQuick);
        }
        finally
        {
            permits.ForEach(permit => permit.Dispose());
        }

        // A stalled order is still running here.
        await order;
        return Admission.Admitted;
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

    private async Task<Admission> TryAcquireAsync(IEnumerable<string> skus, List<RateLimitLease> permits, CancellationToken aborted)
    {
        using var timeout = new CancellationTokenSource(IsOverloaded ? s_maxWaitInOverload : s_maxWait, _clock);
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(aborted, timeout.Token);
        if (!await IsAcquiredInTimeAsync(TryAcquireProductsAsync(skus, permits, waiting.Token)))
        {
            return Admission.ProductBusy;
        }
        var isAcquired = await IsAcquiredInTimeAsync(TryAcquireCommonAsync(permits, waiting.Token));
        return isAcquired ? Admission.Admitted : Admission.Overloaded;

        async Task<bool> IsAcquiredInTimeAsync(Task<bool> acquiring)
        {
            try
            {
                return await acquiring;
            }
            catch (OperationCanceledException) when (!aborted.IsCancellationRequested)
            {
                return false;
            }
        }
    }

    /// <summary>Waits only for the busiest product, so that a basket holds no permit of its other products meanwhile.</summary>
    private async Task<bool> TryAcquireProductsAsync(IEnumerable<string> skus, List<RateLimitLease> permits, CancellationToken waiting)
    {
        var busiestFirst = skus.Distinct().OrderBy(sku => _byProduct.GetStatistics(sku)!.CurrentAvailablePermits).ToList();
        if (busiestFirst.Count == 0)
        {
            return true;
        }
        var permit = await _byProduct.AcquireAsync(busiestFirst[0], cancellationToken: waiting);
        permits.Add(permit);
        permits.AddRange(busiestFirst.Skip(1).Select(sku => _byProduct.AttemptAcquire(sku)));
        return permit.IsAcquired;
    }

    private async Task<bool> TryAcquireCommonAsync(List<RateLimitLease> permits, CancellationToken waiting)
    {
        // Stalled orders may hold all permits. Only another order can reveal that, so one may pass the queue now and then.
        var isProbe = _clock.GetElapsedTime(_admittedAt) >= s_slowAfter;
        var permit = isProbe ? _all.AttemptAcquire() : await _all.AcquireAsync(cancellationToken: waiting);
        permits.Add(permit);
        return permit.IsAcquired || isProbe;
    }

    private async Task<bool> IsPlacedQuicklyAsync(Task<bool> order)
    {
        Task inTime = order.WaitAsync(s_slowAfter, _clock);
        await inTime.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return inTime.IsCompletedSuccessfully && await order;
    }

    private void ReleaseStalledOrders()
    {
        var next = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Interlocked.Exchange(ref _nextQuickOrder, next).SetResult();
    }
}
