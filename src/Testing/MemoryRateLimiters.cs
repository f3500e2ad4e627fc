using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Testing;

/// <summary>Enforces each whole limit with the local fallback of production, which follows the real clock and queues no caller.</summary>
internal sealed class MemoryRateLimiters : IRateLimiters, IAsyncDisposable
{
    private static readonly RedisAvailability s_available = new(TimeProvider.System, NullLogger.Instance);

    private readonly LocalLimits _locals = new();

    public RateLimiter Create(RedisRateLimit limit, string partition)
    {
        ArgumentNullException.ThrowIfNull(limit);
        ArgumentNullException.ThrowIfNull(partition);
        limit.Validate();
        return new Limiter(limit with { LocalShare = 1 }, RedisRateLimiters.KeyOf(limit.Policy, partition), _locals);
    }

    public RateLimitPartition<string> Partition(RedisRateLimit limit, string partition)
        => RateLimitPartition.Get(partition, key => Create(limit, key));

    public PartitionedRateLimiter<TResource> CreatePartitioned<TResource>(RedisRateLimit limit, Func<TResource, string> partition)
    {
        limit.Validate();
        return PartitionedRateLimiter.Create<TResource, string>(resource => Partition(limit, partition(resource)), StringComparer.Ordinal);
    }

    public ValueTask DisposeAsync() => _locals.DisposeAsync();

    private sealed class Limiter(RedisRateLimit limit, string key, LocalLimits locals)
        : RedisRateLimiter(limit, key, () => s_available, locals, new(limit.Policy), TimeProvider.System)
    {
        private readonly Func<int, RateLimitDecision> _decide = permits => locals.Decide(key, limit, permits);

        protected override ValueTask<RateLimitDecision> AskAsync(int permits, bool reserve, CancellationToken cancellationToken)
            => new(_decide(permits));

        protected override Task<RateLimitDecision> WaitAsync(
            PermitWaiter waiter, RateLimitDecision refusal, CancellationToken cancellationToken) => Task.FromResult(refusal);
    }
}
