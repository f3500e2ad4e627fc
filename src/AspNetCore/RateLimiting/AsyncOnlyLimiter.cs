using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.RateLimiting;

/// <summary>Asks a limiter once for each request.</summary>
/// <remarks>
/// ASP.NET Core first calls <c>AttemptAcquire</c> on the limiters of a request. If one of them fails, as our limiters
/// always do, it calls <c>AcquireAsync</c> on all of them. A limiter of .NET that has granted the attempt would count
/// the request twice.
/// </remarks>
/// <param name="inner">The limiter.</param>
/// <param name="onDecided">Called with each lease.</param>
internal sealed class AsyncOnlyLimiter(
    PartitionedRateLimiter<HttpContext> inner,
    Action<HttpContext, RateLimitLease>? onDecided = null)
    : PartitionedRateLimiter<HttpContext>
{
    public override RateLimiterStatistics? GetStatistics(HttpContext resource) => inner.GetStatistics(resource);

    protected override RateLimitLease AttemptAcquireCore(HttpContext resource, int permitCount)
    {
        return UndecidedLease.Instance;
    }

    protected override async ValueTask<RateLimitLease> AcquireAsyncCore(
        HttpContext resource,
        int permitCount,
        CancellationToken cancellationToken)
    {
        var lease = await inner.AcquireAsync(resource, permitCount, cancellationToken).ConfigureAwait(false);
        onDecided?.Invoke(resource, lease);
        return lease;
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            inner.Dispose();
        }

        base.Dispose(disposing);
    }

    protected override async ValueTask DisposeAsyncCore()
    {
        await inner.DisposeAsync().ConfigureAwait(false);
        await base.DisposeAsyncCore().ConfigureAwait(false);
    }
}
