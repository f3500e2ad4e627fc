using System.Collections.Concurrent;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// Retries failed releases one at a time, until each one succeeds or its lease has expired. Safe for concurrent use.
/// </summary>
internal sealed class ReleaseRetries(TimeProvider clock)
{
    // Limits memory use during a long outage. Further leases are not released, but expire on their own.
    private const int MaxPending = 1000;

    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(100);

    private readonly ConcurrentQueue<(Func<Task<bool>> TryReleaseAsync, Deadline Expiry)> _pending = new();
    private int _count;

    /// <summary>Tries a release once, and retries it in the background if it fails.</summary>
    /// <param name="tryReleaseAsync">Returns false if the release has failed. Must not throw.</param>
    /// <param name="ttl">The TTL of the lease.</param>
    /// <returns>The result of the first try.</returns>
    public async Task<bool> RunAsync(Func<Task<bool>> tryReleaseAsync, TimeSpan ttl)
    {
        var isReleased = await tryReleaseAsync().ConfigureAwait(false);
        if (isReleased || _pending.Count >= MaxPending)
        {
            return isReleased;
        }

        _pending.Enqueue((tryReleaseAsync, new Deadline(clock, ttl)));
        if (Interlocked.Increment(ref _count) == 1)
        {
            _ = Background.Start(RetryAllAsync);
        }

        return false;
    }

    private async Task RetryAllAsync()
    {
        while (_pending.TryDequeue(out var next))
        {
            if (!next.Expiry.HasPassed && !await next.TryReleaseAsync().ConfigureAwait(false))
            {
                // Continue with another lease, because its server may be available.
                _pending.Enqueue(next);
                await Task.Delay(s_interval, clock).ConfigureAwait(false);
            }
            else if (Interlocked.Decrement(ref _count) == 0)
            {
                return;
            }
        }
    }
}
