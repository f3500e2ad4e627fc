using System.Threading.RateLimiting;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.RateLimiting;

/// <summary>Asks the limiters of several timed limits in order, and stops at the first refusal.</summary>
/// <remarks>Unlike the chain of .NET, it disposes its limiters.</remarks>
internal sealed class LimiterChain(RateLimiter[] limiters) : RateLimiter
{
    /// <summary>Gets the time since the last call of any limiter; null while one is in use.</summary>
    public override TimeSpan? IdleDuration
    {
        get
        {
            var durations = Array.ConvertAll(limiters, limiter => limiter.IdleDuration);
            return durations.Contains(null) ? null : durations.Min();
        }
    }

    /// <summary>Returns the statistics of the limiter that has the fewest permits left.</summary>
    public override RateLimiterStatistics? GetStatistics()
        => limiters.Select(limiter => limiter.GetStatistics()).MinBy(statistics => statistics?.CurrentAvailablePermits);

    protected override RateLimitLease AttemptAcquireCore(int permitCount) => UndecidedLease.Instance;

    protected override async ValueTask<RateLimitLease> AcquireAsyncCore(int permitCount, CancellationToken cancellationToken)
    {
        var lease = await limiters[0].AcquireAsync(permitCount, cancellationToken).ConfigureAwait(false);
        for (var i = 1; i < limiters.Length && lease.IsAcquired; i++)
        {
            // The permits of a timed limit stay used.
            lease.Dispose();
            lease = await limiters[i].AcquireAsync(permitCount, cancellationToken).ConfigureAwait(false);
        }

        return lease;
    }

    // DisposeAsync also calls this method.
    protected override void Dispose(bool disposing)
    {
        Array.ForEach(limiters, limiter => limiter.Dispose());
        base.Dispose(disposing);
    }
}
