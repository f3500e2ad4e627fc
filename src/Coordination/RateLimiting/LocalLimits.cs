using System.Threading.RateLimiting;

namespace AspireRedis.Coordination;

/// <summary>
/// The limits that this process enforces while Redis is unavailable. Local limits outlive the limiters that use them, because .NET disposes
/// idle limiters. If each new limiter had its own local limit, callers could use all their permits again. Safe for concurrent use.
/// </summary>
internal sealed class LocalLimits : IAsyncDisposable
{
    // .NET disposes a local limiter a few seconds after all its permits are available again.
    private readonly Lazy<PartitionedRateLimiter<(string Key, RedisRateLimit Limit)>> _limiters = new(static ()
        => PartitionedRateLimiter.Create<(string Key, RedisRateLimit Limit), (string Key, RedisRateLimit Limit)>(
            static partition => RateLimitPartition.Get(partition, static p => p.Limit.CreateLocal())));

    /// <summary>Makes a decision without Redis.</summary>
    /// <param name="key">The key of the partition.</param>
    /// <param name="limit">The limit.</param>
    /// <param name="permits">The number of requested permits.</param>
    public RateLimitDecision Decide(string key, RedisRateLimit limit, int permits)
    {
        var partition = (key, limit);
        // A local limiter throws an exception if this number exceeds its limit. A request for zero permits returns its current state.
        var isPossible = permits <= limit.LocalPermits;
        var lease = _limiters.Value.AttemptAcquire(partition, isPossible ? permits : 0);
        var isHeld = isPossible && lease.IsAcquired && limit is ConcurrencyLimit;
        if (!isHeld)
        {
            // Only permits from a concurrency limit need to be returned. Other limits replenish their permits over time.
            lease.Dispose();
        }
        return new RateLimitDecision
        {
            Source = RateLimitSource.Local,
            IsPermitted = isPossible && lease.IsAcquired,
            Remaining = _limiters.Value.GetStatistics(partition)?.CurrentAvailablePermits ?? 0,
            RetryAfter = !isPossible ? limit.Span : lease.TryGetMetadata(MetadataName.RetryAfter, out var after) ? after : null,
            Release = isHeld ? lease.Dispose : null,
        };
    }

    public ValueTask DisposeAsync() => _limiters.IsValueCreated ? _limiters.Value.DisposeAsync() : default;
}
