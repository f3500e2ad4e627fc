using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.RateLimiting;

/// <summary>Finds the <see cref="EndpointUser"/> before a configured policy chooses the caller's limit. It limits nothing.</summary>
/// <remarks>
/// Policies are synchronous. The global limiter is the only asynchronous step that ASP.NET Core runs directly before them, wherever
/// the application has put the middleware. A failed attempt makes the middleware await this step before it asks the policy.
/// </remarks>
/// <param name="policies">The policies that need the user.</param>
/// <param name="next">The application's own global limiter; null if it has none.</param>
internal sealed class SignInStep(ConfiguredPolicies policies, PartitionedRateLimiter<HttpContext>? next)
    : PartitionedRateLimiter<HttpContext>
{
    private static readonly GrantedLease s_granted = new();

    private readonly EndpointUser _user = new();

    public override RateLimiterStatistics? GetStatistics(HttpContext resource) => next?.GetStatistics(resource);

    protected override RateLimitLease AttemptAcquireCore(HttpContext resource, int permitCount)
    {
        if (policies.Limits(resource.GetEndpoint()))
        {
            return UndecidedLease.Instance;
        }

        return next?.AttemptAcquire(resource, permitCount) ?? s_granted;
    }

    protected override async ValueTask<RateLimitLease> AcquireAsyncCore(
        HttpContext resource,
        int permitCount,
        CancellationToken cancellationToken)
    {
        var lease = next is null ? s_granted : await next.AcquireAsync(resource, permitCount, cancellationToken).ConfigureAwait(false);
        var endpoint = resource.GetEndpoint();
        if (!lease.IsAcquired || !policies.Limits(endpoint))
        {
            return lease;
        }

        try
        {
            await _user.AuthenticateAsync(resource, endpoint).ConfigureAwait(false);
            return lease;
        }
        catch
        {
            lease.Dispose();
            throw;
        }
    }

    protected override void Dispose(bool disposing)
    {
        next?.Dispose();
        base.Dispose(disposing);
    }

    private sealed class GrantedLease : RateLimitLease
    {
        public override bool IsAcquired => true;

        public override IEnumerable<string> MetadataNames => [];

        public override bool TryGetMetadata(string metadataName, out object? metadata)
        {
            metadata = null;
            return false;
        }
    }
}
