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

        var key = RedisRateLimiters.KeyOf(limit.Policy, partition, limit.Service);
        return new Limiter(new LimitPartition(limit with { LocalShare = 1 }, key, () => s_available, _locals, TimeProvider.System));
    }

    public ValueTask DisposeAsync()
    {
        // Both the backend and the service provider call this. Leaving twice would dispose the counters of other hosts.
        var wasDisposed = Interlocked.Exchange(ref _isDisposed, true);
        return wasDisposed ? ValueTask.CompletedTask : state.Limits.LeaveAsync();
    }

    private sealed class Limiter(LimitPartition partition) : RedisRateLimiter(partition)
    {
        private readonly LocalLimits _locals = partition.Locals;

        protected override Task<RateLimitDecision> AskAsync(int permits, bool reserve, CancellationToken cancellationToken)
            => Task.FromResult(_locals.Decide(Key, Limit, permits));

        protected override Task<RateLimitDecision> WaitAsync(int permits, Task isOldest, CancellationToken cancellationToken)
            => AskAsync(permits, reserve: false, cancellationToken);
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
