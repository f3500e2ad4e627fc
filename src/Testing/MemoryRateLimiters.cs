using System.Diagnostics.CodeAnalysis;
using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Testing;

/// <summary>
/// Enforces each whole limit with the local fallback of production, which follows the real clock and queues no caller.
/// </summary>
internal sealed class MemoryRateLimiters(MemoryState state) : IRateLimiters, IAsyncDisposable
{
    private static readonly RedisAvailability s_available = new(TimeProvider.System, NullLogger.Instance);

    private readonly LocalLimits _locals = state.Limits.Join();
    private bool _isDisposed;

    public RateLimiter Create(RedisRateLimit limit, string partition)
    {
        ArgumentNullException.ThrowIfNull(limit);
        ArgumentNullException.ThrowIfNull(partition);
        limit.Validate();

        var key = RedisRateLimiters.KeyOf(limit.Policy, partition);
        return new Limiter(limit with { LocalShare = 1 }, key, _locals);
    }

    public RateLimitPartition<string> Partition(RedisRateLimit limit, string partition)
    {
        return RateLimitPartition.Get(partition, key => Create(limit, key));
    }

    public PartitionedRateLimiter<TResource> CreatePartitioned<TResource>(
        RedisRateLimit limit,
        Func<TResource, string> partition)
    {
        limit.Validate();
        return PartitionedRateLimiter.Create<TResource, string>(
            resource => Partition(limit, partition(resource)),
            StringComparer.Ordinal);
    }

    public ValueTask DisposeAsync()
    {
        // Both the backend and the service provider call this. Leaving twice would dispose the counters of other hosts.
        var wasDisposed = Interlocked.Exchange(ref _isDisposed, true);
        return wasDisposed ? ValueTask.CompletedTask : state.Limits.LeaveAsync();
    }

    private sealed class Limiter(RedisRateLimit limit, string key, LocalLimits locals)
        : RedisRateLimiter(limit, key, () => s_available, locals, new(limit.Policy), TimeProvider.System)
    {
        private readonly Func<int, RateLimitDecision> _decide = permits => locals.Decide(key, limit, permits);

        protected override ValueTask<RateLimitDecision> AskAsync(
            int permits,
            bool reserve,
            CancellationToken cancellationToken)
        {
            return new(_decide(permits));
        }

        protected override Task<RateLimitDecision> WaitAsync(
            PermitWaiter waiter,
            RateLimitDecision refusal,
            CancellationToken cancellationToken)
        {
            return Task.FromResult(refusal);
        }
    }
}

/// <summary>
/// The counters of rate limits, which all hosts share. They have a timer, so the last host disposes them.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "LeaveAsync disposes the counters.")]
internal sealed class SharedLimits
{
    private readonly Lock _lock = new();
    private LocalLimits? _limits;
    private int _hosts;

    public LocalLimits Join()
    {
        lock (_lock)
        {
            if (_hosts == 0)
            {
                _limits = new LocalLimits();
            }

            _hosts++;
            return _limits!;
        }
    }

    public ValueTask LeaveAsync()
    {
        lock (_lock)
        {
            _hosts--;
            return _hosts == 0 ? _limits!.DisposeAsync() : ValueTask.CompletedTask;
        }
    }
}
