using System.Globalization;
using System.Threading.RateLimiting;
using AspireRedis.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.Extensions.Primitives;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides extension methods that inform HTTP callers about rate limits. The methods set the headers
/// <c>RateLimit-Policy</c> and <c>RateLimit</c>, and return problem details for rejected requests
/// (draft-ietf-httpapi-ratelimit-headers-11).
/// </summary>
public static class RateLimitResponseExtensions
{
    /// <summary>The problem details <c>type</c> for a request that exceeds the limit (status 429).</summary>
    private const string QuotaExceeded = "https://iana.org/assignments/http-problem-types#quota-exceeded";

    /// <summary>
    /// The problem details <c>type</c> for a request that is rejected because Redis is unavailable (status 503).
    /// </summary>
    private const string TemporaryReducedCapacity =
        "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity";

    /// <summary>
    /// Adds a lease's headers to the response, and keeps those of other policies. Earlier headers of the same policy
    /// are replaced. Does nothing if the lease comes from another library's limiter.
    /// </summary>
    /// <remarks>
    /// In the header, <c>r</c> is the number of remaining requests, and <c>t</c> is a time in seconds. A client that
    /// distributes its requests evenly over this time stays within the limit. The time is never longer than
    /// <c>Retry-After</c>.
    /// </remarks>
    /// <param name="response">The response. Headers that were already sent are not changed.</param>
    /// <param name="lease">The lease, whether it was acquired or not.</param>
    private static void AddRateLimit(this HttpResponse response, RateLimitLease lease)
    {
        if (!lease.TryGetMetadata(RateLimitMetadata.Status, out var status) || response.HasStarted)
        {
            return;
        }

        var policy = $"\"{status!.Policy}\"";
        if (status.Window is not { } window)
        {
            SetPolicyValue("RateLimit-Policy", $"{policy};q={status.Limit};qu=\"concurrent-requests\"");
            SetPolicyValue("RateLimit", $"{policy};r={status.Remaining}");
            return;
        }

        var secondsUntilReset = status.Reset?.TotalSeconds ?? 0;
        var secondsAtEvenRate = window.TotalSeconds * status.Remaining / status.Limit;
        var period = TimeSpan.FromSeconds(Math.Max(secondsUntilReset, secondsAtEvenRate));
        var seconds = RetryAfter(lease) ?? RoundUpToSeconds(period);
        SetPolicyValue("RateLimit-Policy", $"{policy};q={status.Limit};w={RoundUpToSeconds(window)}");
        SetPolicyValue("RateLimit", $"{policy};r={status.Remaining};t={seconds}");

        void SetPolicyValue(string header, FormattableString value)
        {
            var values = response.Headers[header]
                .Where(other => other?.StartsWith($"{policy};", StringComparison.Ordinal) != true)
                .Append(value.ToString(CultureInfo.InvariantCulture))
                .ToArray();
            response.Headers[header] = new StringValues(values);
        }
    }

    /// <summary>
    /// Returns the response for a rejected request. The status is 429, or 503 if the limit could not be checked because
    /// Redis is unavailable. Its <c>Retry-After</c> is 1 s if the time is unknown, as for a concurrency limit. Use this
    /// method in <c>RateLimiterOptions.OnRejected</c> or in an endpoint filter.
    /// </summary>
    /// <param name="lease">The lease that was not acquired.</param>
    public static IResult RateLimitProblem(this RateLimitLease lease)
    {
        ArgumentNullException.ThrowIfNull(lease);
        lease.TryGetMetadata(RateLimitMetadata.Status, out var status);
        var problem = status?.Source == RateLimitSource.Unavailable ? UnavailableProblem() : QuotaProblem();
        if (status is not null)
        {
            problem.ProblemDetails.Extensions["violated-policies"] = new[] { status.Policy };
        }

        return new Rejection(problem, RetryAfter(lease) ?? 1);
    }

    /// <summary>
    /// Returns a limiter that works like <paramref name="limiter"/>, but also adds its headers to the response for
    /// every request. Use it for <c>RateLimiterOptions.GlobalLimiter</c>. <c>OnRejected</c> cannot add these headers to
    /// every response, because ASP.NET Core calls it only for rejected requests.
    /// </summary>
    /// <param name="limiter">The limiter.</param>
    public static PartitionedRateLimiter<HttpContext> WithResponseFields(
        this PartitionedRateLimiter<HttpContext> limiter)
    {
        ArgumentNullException.ThrowIfNull(limiter);
        return new AsyncOnlyLimiter(limiter, static (context, lease) => context.Response.AddRateLimit(lease));
    }

    private static ProblemHttpResult UnavailableProblem()
    {
        return TypedResults.Problem(
            detail: "The rate limit cannot be checked at the moment. Try again later.",
            statusCode: StatusCodes.Status503ServiceUnavailable,
            title: "Request cannot be satisfied due to temporary server capacity constraints",
            type: TemporaryReducedCapacity);
    }

    private static ProblemHttpResult QuotaProblem()
    {
        return TypedResults.Problem(
            detail: "Too many requests. Try again after the time in the Retry-After header.",
            statusCode: StatusCodes.Status429TooManyRequests,
            title: "Request cannot be satisfied as assigned quota has been exceeded",
            type: QuotaExceeded);
    }

    private static long? RetryAfter(RateLimitLease lease)
    {
        return lease.TryGetMetadata(MetadataName.RetryAfter, out var delay) ? RoundUpToSeconds(delay) : null;
    }

    /// <summary>
    /// Returns the time in seconds, rounded up and at least 1, so that clients never retry too early.
    /// </summary>
    private static long RoundUpToSeconds(TimeSpan time) => Math.Max(1, (long)Math.Ceiling(time.TotalSeconds));

    private sealed class Rejection(ProblemHttpResult problem, long retryAfter) : IResult
    {
        public Task ExecuteAsync(HttpContext httpContext)
        {
            httpContext.Response.Headers.RetryAfter = retryAfter.ToString(CultureInfo.InvariantCulture);
            return problem.ExecuteAsync(httpContext);
        }
    }
}
