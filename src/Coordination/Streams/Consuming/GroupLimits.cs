using System.Threading.RateLimiting;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Enforces the limits that all instances and streams of a group share. Safe for concurrent use.</summary>
internal sealed class GroupLimits(IRateLimiters limiters, ConsumerGroupOptions options) : IDisposable
{
    private readonly RateLimiter? _concurrency = Create(limiters, options, ConcurrencyOf(options));
    private readonly RateLimiter? _rate = Create(limiters, options, RateOf(options));

    /// <summary>Waits until a handler may start. The caller disposes the result when the handler has ended.</summary>
    /// <exception cref="InvalidOperationException">Redis is unavailable, or rejects the limiter's script.</exception>
    public async ValueTask<IDisposable?> AcquireAsync(CancellationToken cancellationToken)
    {
        // The rate permit is acquired last. Otherwise, handlers could collect their permits while they wait, and then
        // start all at once.
        var running = await AcquireAsync(_concurrency, cancellationToken).ConfigureAwait(false);
        try
        {
            var permit = await AcquireAsync(_rate, cancellationToken).ConfigureAwait(false);
            permit?.Dispose();
            return running;
        }
        catch
        {
            running?.Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        _concurrency?.Dispose();
        _rate?.Dispose();
    }

    private static ConcurrencyLimit? ConcurrencyOf(ConsumerGroupOptions options)
    {
        if (options.MaxGroupConcurrency is not { } handlers)
        {
            return null;
        }

        return new() { Policy = "group-concurrency", PermitLimit = handlers, LeaseTtl = options.MinIdle };
    }

    /// <summary>Returns a bucket that holds the permits of a tenth of a second, and at least one.</summary>
    private static TokenBucketLimit? RateOf(ConsumerGroupOptions options)
    {
        if (options.MaxGroupRate is not { } rate)
        {
            return null;
        }

        var burst = Math.Max(1, (int)(rate / 10));
        return new()
        {
            Policy = "group-rate",
            TokenLimit = burst,
            TokensPerPeriod = burst,
            ReplenishmentPeriod = TimeSpan.FromSeconds(burst / rate),
        };
    }

    private static RateLimiter? Create(IRateLimiters limiters, ConsumerGroupOptions options, RedisRateLimit? limit)
    {
        if (limit is null)
        {
            return null;
        }

        var waiting = limit with
        {
            QueueLimit = options.MaxConcurrency,
            QueueTimeout = TimeSpan.FromDays(1),
            DecisionTimeout = RedisPrimary.DefaultRetryTimeout,
            WhenUnavailable = UnavailableBehavior.Refuse,
            EvenIfFull = true,
        };
        return limiters.Create(waiting, options.Group);
    }

    private static async ValueTask<RateLimitLease?> AcquireAsync(
        RateLimiter? limiter,
        CancellationToken cancellationToken)
    {
        if (limiter is null)
        {
            return null;
        }

        var permit = await limiter.AcquireAsync(1, cancellationToken).ConfigureAwait(false);
        if (!permit.IsAcquired)
        {
            throw new InvalidOperationException(
                "Redis has not granted a permit for the group's MaxGroupRate or MaxGroupConcurrency.");
        }

        return permit;
    }
}
