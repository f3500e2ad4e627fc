using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Testing;

/// <summary>Enforces rate limits by the clock of the test. It queues no caller.</summary>
internal sealed class MemoryRateLimiters(MemoryState state) : IRateLimiters
{
    // The data in memory is always available, so the local limits never apply.
    private static readonly RedisAvailability s_available = new(TimeProvider.System, NullLogger.Instance);
    private static readonly LocalLimits s_unused = new();

    public RateLimiter Create(RedisRateLimit limit, string partition)
    {
        var key = RedisRateLimiters.KeyOf(limit, partition);
        return new Limiter(state, new LimitPartition(limit with { LocalShare = 1 }, key, () => s_available, s_unused, state.Clock));
    }

    public Task<bool> ResetAsync(TimedRateLimit limit, string partition, CancellationToken cancellationToken = default)
    {
        var key = RedisRateLimiters.KeyOf(limit, partition);
        cancellationToken.ThrowIfCancellationRequested();
        state.UsedPermits.TryRemove((key, limit.GetType()), out _);
        return Task.FromResult(true);
    }

    private sealed class Limiter(MemoryState state, LimitPartition partition) : RedisRateLimiter(partition)
    {
        protected override Task<RateLimitDecision> AskAsync(int permits, bool reserve, CancellationToken cancellationToken)
        {
            var used = state.UsedPermits.GetOrAdd((Key, Limit.GetType()), _ => new UsedPermits());
            return Task.FromResult(used.Take(Limit, permits, Clock.GetUtcNow()));
        }

        protected override Task<RateLimitDecision> WaitAsync(int permits, Task isOldest, CancellationToken cancellationToken)
            => AskAsync(permits, reserve: false, cancellationToken);
    }
}
