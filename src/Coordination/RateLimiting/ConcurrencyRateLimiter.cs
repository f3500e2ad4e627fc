namespace AspireRedis.Coordination;

/// <summary>
/// Enforces a <see cref="ConcurrencyLimit"/> for one partition. It holds permits as leases in Redis, and Redis queues
/// the waiting callers. This class only limits the number of callers that can wait in this process.
/// </summary>
internal sealed class ConcurrencyRateLimiter(
    LeaseQueue leases,
    ConcurrencyLimit limit,
    string key,
    Func<RedisAvailability> availabilityOf,
    LocalLimits locals,
    RateLimitMetrics metrics,
    TimeProvider clock)
    : RedisRateLimiter(limit, key, availabilityOf, locals, metrics, clock)
{
    protected override async ValueTask<RateLimitDecision> AskAsync(
        int permits,
        bool reserve,
        CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(limit.DecisionTimeout, Clock);
        using var cancelled = cancellationToken.UnsafeRegister(
            static source => ((CancellationTokenSource)source!).Cancel(),
            timeout);
        try
        {
            return await AcquireAsync(permits, TimeSpan.Zero, timeout.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException e) when (cancellationToken.IsCancellationRequested)
        {
            throw new OperationCanceledException(e.Message, e, cancellationToken);
        }
    }

    protected override async Task<RateLimitDecision> WaitAsync(
        PermitWaiter waiter,
        RateLimitDecision refusal,
        CancellationToken cancellationToken)
    {
        using var withdrawn = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        try
        {
            var acquiring = AcquireAsync(waiter.Permits, limit.QueueTimeout, withdrawn.Token);
            if (await Task.WhenAny(acquiring, waiter.Decision).ConfigureAwait(false) == waiter.Decision)
            {
                await withdrawn.CancelAsync().ConfigureAwait(false);
            }

            return await acquiring.ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested
            && e is not RegionNotActiveException
            && (e is OperationCanceledException || e.IsRedisError()))
        {
            // The limiter was disposed, or Redis was unavailable the whole time.
            return refusal;
        }
    }

    private async Task<RateLimitDecision> AcquireAsync(int permits, TimeSpan wait, CancellationToken cancellationToken)
    {
        var options = new LeaseOptions
        {
            Ttl = limit.LeaseTtl,
            WaitTimeout = wait,
            Weight = permits,
            EvenIfFull = limit.EvenIfFull,
        };
        var lease = await leases.TryAcquireAsync(Key, options, cancellationToken).ConfigureAwait(false);
        if (lease is null)
        {
            return default;
        }

        return new RateLimitDecision
        {
            IsPermitted = true,

            // For concurrency limits, the script returns the number of remaining permits in this field.
            Remaining = lease.Permit,
            Release = () => _ = lease.DisposeAsync().AsTask(),
            LostToken = lease.LostToken,
        };
    }
}
