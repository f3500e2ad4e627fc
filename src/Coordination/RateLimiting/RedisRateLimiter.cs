using System.Threading.RateLimiting;

namespace AspireRedis.Coordination;

/// <summary>
/// Enforces the limit of one partition. Redis makes the decisions; while it is unavailable, the local limit applies.
/// Derived classes implement the calls to Redis and the queue of waiting callers. Safe for concurrent use.
/// </summary>
internal abstract class RedisRateLimiter : RateLimiter
{
    private readonly RedisRateLimit _limit;
    private readonly Func<RedisAvailability> _availabilityOf;
    private readonly LocalLimits _locals;
    private readonly RateLimitMetrics _metrics;
    private long _lastUse;
    private long _remaining;
    private long _succeeded;
    private long _failed;
    private long _arrivals;
    private int _queued;
    private int _inUse;
    private bool _disposed;

    protected RedisRateLimiter(
        RedisRateLimit limit,
        string key,
        Func<RedisAvailability> availabilityOf,
        LocalLimits locals,
        RateLimitMetrics metrics,
        TimeProvider clock)
    {
        _limit = limit;
        _availabilityOf = availabilityOf;
        _locals = locals;
        _metrics = metrics;
        Key = key;
        Clock = clock;
        _lastUse = clock.GetTimestamp();
        _remaining = limit.MaxPermits;
    }

    /// <summary>Gets the time since the last call; null while a call is running or a lease is held.</summary>
    public override TimeSpan? IdleDuration
        => Volatile.Read(ref _inUse) > 0 ? null : Clock.GetElapsedTime(Volatile.Read(ref _lastUse));

    protected TimeProvider Clock { get; }

    protected string Key { get; }

    protected Lock Gate { get; } = new();

    /// <summary>Gets the waiting callers in order of arrival. Guarded by <see cref="Gate"/>.</summary>
    protected SortedDictionary<long, PermitWaiter> Waiting { get; } = [];

    /// <summary>
    /// Returns the statistics of this limiter. The number of available permits is as of the last decision.
    /// </summary>
    public override RateLimiterStatistics GetStatistics() => new()
    {
        CurrentAvailablePermits = Volatile.Read(ref _remaining),
        CurrentQueuedCount = Volatile.Read(ref _queued),
        TotalSuccessfulLeases = Volatile.Read(ref _succeeded),
        TotalFailedLeases = Volatile.Read(ref _failed),
    };

    /// <summary>
    /// Always fails, because a synchronous method could only ask Redis by blocking a thread. ASP.NET Core then calls
    /// <c>AcquireAsync</c>.
    /// </summary>
    protected sealed override RateLimitLease AttemptAcquireCore(int permitCount)
    {
        Check(permitCount);
        return UndecidedLease.Instance;
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing && !Volatile.Read(ref _disposed))
        {
            lock (Gate)
            {
                _disposed = true;
            }

            RefuseWaiting();
        }

        base.Dispose(disposing);
    }

    protected override ValueTask DisposeAsyncCore()
    {
        Dispose(true);
        return base.DisposeAsyncCore();
    }

    /// <summary>
    /// Requests a decision from Redis within <see cref="RedisRateLimit.DecisionTimeout"/>. If the call times out or is
    /// cancelled, Redis may still take the permits.
    /// </summary>
    protected abstract ValueTask<RateLimitDecision> AskAsync(
        int permits,
        bool reserve,
        CancellationToken cancellationToken);

    /// <summary>Returns a decision based on earlier replies, or null if Redis must decide.</summary>
    protected virtual RateLimitDecision? Recall(int permits, bool reserve) => null;

    /// <summary>Removes a caller from <see cref="Waiting"/>.</summary>
    /// <returns>true if the caller was still waiting; otherwise, false.</returns>
    protected bool Remove(PermitWaiter waiter)
    {
        lock (Gate)
        {
            if (!Waiting.Remove(waiter.Number))
            {
                return false;
            }

            _queued -= waiter.Permits;
            return true;
        }
    }

    /// <summary>Waits until permits are available for a caller in <see cref="Waiting"/>.</summary>
    /// <param name="waiter">The caller.</param>
    /// <param name="refusal">The decision to return if no permits are available in time.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    protected abstract Task<RateLimitDecision> WaitAsync(
        PermitWaiter waiter,
        RateLimitDecision refusal,
        CancellationToken cancellationToken);

    protected virtual void RefuseWaiting()
    {
        lock (Gate)
        {
            foreach (var waiter in Waiting.Values.ToList())
            {
                Remove(waiter);
                waiter.TryDecide(default);
            }
        }
    }

    /// <summary>Returns the decision from Redis, or a local decision while Redis is unavailable.</summary>
    protected async ValueTask<RateLimitDecision> DecideAsync(
        int permits,
        bool reserve,
        CancellationToken cancellationToken)
    {
        if (Recall(permits, reserve) is { } known)
        {
            return known;
        }

        var availability = _availabilityOf();
        if (!availability.ShouldTry())
        {
            return DecideWithoutRedis(permits);
        }

        var start = Clock.GetTimestamp();
        try
        {
            var decision = await AskAsync(permits, reserve, cancellationToken).ConfigureAwait(false);
            availability.ReportSuccess();
            return decision;
        }

        // In a standby region, the caller needs the exception, because it names the active region.
        catch (Exception e) when (!cancellationToken.IsCancellationRequested
            && e is not RegionNotActiveException
            && (e is OperationCanceledException || e.IsRedisError()))
        {
            availability.ReportFailure(start, e);
            return DecideWithoutRedis(permits);
        }
    }

    protected sealed override async ValueTask<RateLimitLease> AcquireAsyncCore(
        int permitCount,
        CancellationToken cancellationToken)
    {
        Check(permitCount);
        var start = Clock.GetTimestamp();
        Interlocked.Increment(ref _inUse);
        Action? release = null;
        try
        {
            var decision = await DecideOrWaitAsync(permitCount, cancellationToken).ConfigureAwait(false);
            Volatile.Write(ref _remaining, decision.Remaining);
            Interlocked.Increment(ref decision.IsPermitted ? ref _succeeded : ref _failed);
            _metrics.Decided(decision.IsPermitted, decision.Source, Clock.GetElapsedTime(start));
            release = decision.Release;
            if (release is null)
            {
                return new Lease(_limit, decision, onDispose: null);
            }

            return new Lease(_limit, decision, () =>
            {
                release();
                Leave();
            });
        }
        finally
        {
            if (release is null)
            {
                Leave();
            }
        }
    }

    private async ValueTask<RateLimitDecision> DecideOrWaitAsync(int permits, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var number = Interlocked.Increment(ref _arrivals);
        var decision = default(RateLimitDecision);
        if (!MustWait())
        {
            decision = await DecideAsync(permits, reserve: false, cancellationToken).ConfigureAwait(false);
            if (decision.IsPermitted || decision.Source != RateLimitSource.Redis || _limit.QueueLimit == 0)
            {
                return decision;
            }
        }

        var waiter = new PermitWaiter(number, permits);
        lock (Gate)
        {
            if (_disposed || permits > _limit.QueueLimit - _queued)
            {
                return decision;
            }

            Waiting.Add(number, waiter);
            _queued += permits;
        }

        _metrics.Queued();
        try
        {
            return await WaitAsync(waiter, decision, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            _metrics.Dequeued();
            Remove(waiter);
        }
    }

    /// <summary>
    /// Returns whether other callers are already waiting, so that a new caller does not overtake them. Concurrency
    /// limits do not need this check, because their queue is in Redis.
    /// </summary>
    private bool MustWait()
    {
        if (_limit is not TimedRateLimit { QueueLimit: > 0 })
        {
            return false;
        }

        lock (Gate)
        {
            return Waiting.Count > 0;
        }
    }

    private void Check(int permitCount)
    {
        ObjectDisposedException.ThrowIf(Volatile.Read(ref _disposed), this);

        if (permitCount > _limit.MaxPermits)
        {
            throw new ArgumentOutOfRangeException(
                nameof(permitCount),
                permitCount,
                $"The limit {_limit.Policy} allows at most {_limit.MaxPermits} permits at once.");
        }
    }

    private void Leave()
    {
        Volatile.Write(ref _lastUse, Clock.GetTimestamp());
        Interlocked.Decrement(ref _inUse);
    }

    private RateLimitDecision DecideWithoutRedis(int permits)
    {
        _metrics.FellBack();
        if (_limit.WhenUnavailable == UnavailableBehavior.Refuse)
        {
            return new RateLimitDecision { Source = RateLimitSource.Unavailable, RetryAfter = RedisAvailability.Pause };
        }

        return _locals.Decide(Key, _limit, permits);
    }

    internal sealed class Lease(RedisRateLimit limit, RateLimitDecision decision, Action? onDispose) : RateLimitLease
    {
        private Action? _onDispose = onDispose;

        public override bool IsAcquired => decision.IsPermitted;

        /// <inheritdoc cref="RateLimitDecision.LostToken"/>
        public CancellationToken LostToken => decision.LostToken;

        public override IEnumerable<string> MetadataNames
            => new[] { RateLimitMetadata.Status.Name, MetadataName.RetryAfter.Name }.Where(
                name => TryGetMetadata(name, out _));

        public override bool TryGetMetadata(string metadataName, out object? metadata)
        {
            metadata = null;
            if (metadataName == RateLimitMetadata.Status.Name)
            {
                metadata = GetStatus();
            }
            else if (metadataName == MetadataName.RetryAfter.Name && !decision.IsPermitted)
            {
                metadata = decision.RetryAfter;
            }

            return metadata is not null;
        }

        protected override void Dispose(bool disposing)
        {
            Interlocked.Exchange(ref _onDispose, null)?.Invoke();
            base.Dispose(disposing);
        }

        private RateLimitStatus GetStatus()
        {
            var permits = decision.Source == RateLimitSource.Local ? limit.LocalPermits : limit.MaxPermits;
            return new RateLimitStatus(
                limit.Policy,
                permits,
                limit.Span,
                decision.Remaining,
                decision.Reset,
                decision.Source);
        }
    }
}
