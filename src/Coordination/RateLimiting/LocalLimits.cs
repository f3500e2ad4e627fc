using System.Threading.RateLimiting;

namespace AspireRedis.Coordination;

/// <summary>
/// The limits that this instance enforces while Redis is unavailable. Local limits outlive the limiters that use them,
/// because .NET disposes idle limiters. If each new limiter had its own local limit, callers could use all their
/// permits again. Safe for concurrent use.
/// </summary>
internal sealed class LocalLimits : IAsyncDisposable
{
    // .NET disposes a local limiter a few seconds after all its permits are available again.
    private readonly Lazy<PartitionedRateLimiter<Partition>> _limiters = new(CreateLimiters);

    /// <summary>Makes a decision without Redis.</summary>
    /// <param name="key">The key of the partition.</param>
    /// <param name="limit">The limit.</param>
    /// <param name="permits">The number of requested permits.</param>
    public RateLimitDecision Decide(string key, RedisRateLimit limit, int permits)
    {
        var partition = new Partition(key, limit);

        // A local limiter throws an exception if this number exceeds its limit. A request for zero permits returns its
        // current state.
        var isPossible = permits <= limit.LocalPermits;
        var lease = _limiters.Value.AttemptAcquire(partition, isPossible ? permits : 0);
        var isHeld = isPossible && lease.IsAcquired && limit is ConcurrencyLimit;
        if (!isHeld)
        {
            // Only permits from a concurrency limit need to be returned. Other limits replenish their permits over
            // time.
            lease.Dispose();
        }

        var retryAfter = isPossible ? RetryAfterOf(lease) : limit.Span;
        return new RateLimitDecision
        {
            Source = RateLimitSource.Local,
            IsPermitted = isPossible && lease.IsAcquired,
            Remaining = _limiters.Value.GetStatistics(partition)?.CurrentAvailablePermits ?? 0,
            RetryAfter = retryAfter,
            Release = isHeld ? lease.Dispose : null,
        };
    }

    public ValueTask DisposeAsync() => _limiters.IsValueCreated ? _limiters.Value.DisposeAsync() : default;

    private static PartitionedRateLimiter<Partition> CreateLimiters()
        => PartitionedRateLimiter.Create<Partition, Partition>(
            partition => RateLimitPartition.Get(partition, key => key.Limit.CreateLocal()));

    private static TimeSpan? RetryAfterOf(RateLimitLease lease)
        => lease.TryGetMetadata(MetadataName.RetryAfter, out var retryAfter) ? retryAfter : null;

    private readonly record struct Partition(string Key, RedisRateLimit Limit);
}
