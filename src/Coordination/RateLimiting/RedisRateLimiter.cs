using System.Diagnostics.CodeAnalysis;
using System.Threading.RateLimiting;

namespace AspireRedis.Coordination;

/// <summary>
/// Enforces the limit of one partition. Redis makes the decisions; while it is unavailable, the local limit applies.
/// Derived classes implement the calls to Redis and the wait for permits. Safe for concurrent use.
/// </summary>
internal abstract class RedisRateLimiter(LimitPartition partition) : RateLimiter
{
    private readonly RateLimitMetrics _metrics = new(partition.Limit.Policy);
    private readonly ArrivalOrder _arrivals = new();
    private readonly Lock _lock = new();

    [SuppressMessage("Usage", "CA2213", Justification = "It has no timer, and running calls still use its token.")]
    private readonly CancellationTokenSource _disposed = new();
    private long _lastUse = partition.Clock.GetTimestamp();
    private long _remaining = partition.Limit.MaxPermits;
    private long _succeeded;
    private long _failed;
    private int _queued;
    private int _inUse;

    /// <summary>Gets the time since the last call; null while a call is running or a lease is held.</summary>
    public override TimeSpan? IdleDuration
        => Volatile.Read(ref _inUse) > 0 ? null : Clock.GetElapsedTime(Volatile.Read(ref _lastUse));

    protected RedisRateLimit Limit => partition.Limit;

    protected TimeProvider Clock => partition.Clock;

    protected string Key => partition.Key;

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

    // DisposeAsync also calls this method.
    protected override void Dispose(bool disposing)
    {
        _disposed.Cancel();
        base.Dispose(disposing);
    }

    /// <summary>
    /// Requests a decision from Redis within <see cref="RedisRateLimit.DecisionTimeout"/>. If the call times out or is
    /// cancelled, Redis may still take the permits.
    /// </summary>
    protected abstract Task<RateLimitDecision> AskAsync(
        int permits,
        bool reserve,
        CancellationToken cancellationToken);

    /// <summary>Returns a decision based on earlier replies, or null if Redis must decide.</summary>
    protected virtual RateLimitDecision? Recall(int permits, bool reserve) => null;

    /// <summary>Waits until permits are available for a queued caller.</summary>
    /// <param name="permits">The number of permits.</param>
    /// <param name="isOldest">A task that completes when all earlier calls of this limiter have ended.</param>
    /// <param name="cancellationToken">A token that is cancelled when the caller must leave the queue.</param>
    protected abstract Task<RateLimitDecision> WaitAsync(int permits, Task isOldest, CancellationToken cancellationToken);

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

        var availability = partition.Availability();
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
        catch (Exception e) when (IsFailureOrCancellation(e))
        {
            cancellationToken.ThrowIfCancellationRequested();
            availability.ReportFailure(start, e);
            return DecideWithoutRedis(permits);
        }
    }

    protected sealed override async ValueTask<RateLimitLease> AcquireAsyncCore(
        int permitCount,
        CancellationToken cancellationToken)
    {
        Check(permitCount);
        Interlocked.Increment(ref _inUse);
        Action? release = null;
        try
        {
            var decision = await DecideOrWaitAsync(permitCount, cancellationToken).ConfigureAwait(false);
            Volatile.Write(ref _remaining, decision.Remaining);
            Interlocked.Increment(ref decision.IsPermitted ? ref _succeeded : ref _failed);
            _metrics.Decided(decision.IsPermitted, decision.Source);
            release = decision.Release;
            if (release is null)
            {
                return new DecidedLease(Limit, decision, onDispose: null);
            }

            return new DecidedLease(Limit, decision, () =>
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
        var call = _arrivals.Add();
        try
        {
            // A new caller must not overtake waiting callers. For a concurrency limit, the queue in Redis ensures this.
            var queued = Volatile.Read(ref _queued);
            var decision = queued > 0 && Limit is TimedRateLimit
                ? RefuseBehind(queued)
                : await DecideAsync(permits, reserve: false, cancellationToken).ConfigureAwait(false);
            if (decision.IsFinal)
            {
                return decision;
            }

            return await QueueAsync(permits, call.Value.Task, cancellationToken).ConfigureAwait(false) ?? decision;
        }
        finally
        {
            _arrivals.Remove(call);
        }
    }

    /// <summary>Returns a rejection whose delay estimates the time that it takes to replenish the queued permits.</summary>
    private RateLimitDecision RefuseBehind(double queued)
        => new() { RetryAfter = Limit.Span * Math.Min(1, queued / Limit.MaxPermits) };

    /// <returns>The decision; null if the queue is full, the wait has timed out or failed, or the limiter is disposed.</returns>
    private async Task<RateLimitDecision?> QueueAsync(int permits, Task isOldest, CancellationToken cancellationToken)
    {
        // A caller that wants no permits also takes a place. Otherwise, the queue could grow without limit.
        var places = Math.Max(1, permits);
        lock (_lock)
        {
            if (places > Limit.QueueLimit - _queued)
            {
                return null;
            }

            Interlocked.Add(ref _queued, places);
        }

        try
        {
            using var timeout = new CancellationTokenSource(Limit.QueueTimeout, Clock);
            using var any = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, timeout.Token, _disposed.Token);
            return await WaitAsync(permits, isOldest, any.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (IsFailureOrCancellation(e))
        {
            cancellationToken.ThrowIfCancellationRequested();
            return null;
        }
        finally
        {
            Interlocked.Add(ref _queued, -places);
        }
    }

    // In a standby region, the caller needs the exception, because it names the active region.
    internal static bool IsFailureOrCancellation(Exception e)
        => e is not RegionNotActiveException && (e is OperationCanceledException || e.IsRedisError());

    private void Check(int permitCount)
    {
        ObjectDisposedException.ThrowIf(_disposed.IsCancellationRequested, this);

        if (permitCount > Limit.MaxPermits)
        {
            throw new ArgumentOutOfRangeException(
                nameof(permitCount),
                permitCount,
                $"The limit {Limit.Policy} allows at most {Limit.MaxPermits} permits at once.");
        }
    }

    private void Leave()
    {
        Volatile.Write(ref _lastUse, Clock.GetTimestamp());
        Interlocked.Decrement(ref _inUse);
    }

    private RateLimitDecision DecideWithoutRedis(int permits)
    {
        if (Limit.WhenUnavailable == UnavailableBehavior.Refuse)
        {
            return new RateLimitDecision { Source = RateLimitSource.Unavailable, RetryAfter = RedisAvailability.Pause };
        }

        return partition.Locals.Decide(Key, Limit, permits);
    }
}
