using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>The permits in use in one partition of a rate limit. Safe for concurrent use.</summary>
internal sealed class UsedPermits
{
    private readonly Lock _lock = new();

    // For a window: the permits of each call, and the time at which they become available again, in ascending order.
    private readonly Queue<(int Permits, DateTimeOffset Until)> _calls = [];
    private DateTimeOffset _lastCallUntil;

    // A token bucket is refilled continuously, so this can be a fraction.
    private decimal _used;
    private DateTimeOffset _refilledAt;

    // Without rounding, three thirds of a token would not add up to one.
    private decimal Used => Math.Round(_used, 18);

    public RateLimitDecision Take(RedisRateLimit limit, int permits, DateTimeOffset now)
    {
        lock (_lock)
        {
            Replenish(limit, now);

            // A request for no permits checks whether one is available.
            var missing = Used + Math.Max(1, permits) - limit.MaxPermits;
            if (missing > 0)
            {
                return Describe(limit, now) with { RetryAfter = TimeToReplenish(limit, missing, now) };
            }

            _used += permits;
            if (permits > 0 && EndOfWindow(limit, now) is { } end)
            {
                _calls.Enqueue((permits, end));
                _lastCallUntil = end;
            }

            Action? release = limit is ConcurrencyLimit ? () => Release(permits) : null;
            return Describe(limit, now) with { IsPermitted = true, Release = release };
        }
    }

    private void Replenish(RedisRateLimit limit, DateTimeOffset now)
    {
        if (limit is TokenBucketLimit bucket)
        {
            var tokens = (decimal)(now - _refilledAt).Ticks * bucket.TokensPerPeriod / bucket.ReplenishmentPeriod.Ticks;
            _used = Math.Max(0, _used - tokens);
            _refilledAt = now;
        }

        while (_calls.TryPeek(out var oldest) && oldest.Until <= now)
        {
            _used -= _calls.Dequeue().Permits;
        }
    }

    private DateTimeOffset? EndOfWindow(RedisRateLimit limit, DateTimeOffset now) => limit switch
    {
        FixedWindowLimit when _calls.TryPeek(out var first) => first.Until,
        FixedWindowLimit or SlidingWindowLimit => now + limit.Span,
        _ => null,
    };

    /// <returns>null for a concurrency limit.</returns>
    private TimeSpan? TimeToReplenish(RedisRateLimit limit, decimal permits, DateTimeOffset now)
    {
        if (limit is TokenBucketLimit bucket)
        {
            return TimeSpan.FromTicks((long)Math.Ceiling(permits * bucket.ReplenishmentPeriod.Ticks / bucket.TokensPerPeriod));
        }

        foreach (var call in _calls)
        {
            permits -= call.Permits;
            if (permits <= 0)
            {
                return call.Until - now;
            }
        }

        return limit is ConcurrencyLimit ? null : TimeSpan.Zero;
    }

    private RateLimitDecision Describe(RedisRateLimit limit, DateTimeOffset now) => new()
    {
        Source = RateLimitSource.Local,
        Remaining = (long)Math.Max(0, limit.MaxPermits - Used),
        Reset = _calls.Count > 0 ? _lastCallUntil - now : TimeToReplenish(limit, Used, now),
    };

    private void Release(int permits)
    {
        lock (_lock)
        {
            _used -= permits;
        }
    }
}
