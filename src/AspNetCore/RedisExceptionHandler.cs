using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.Coordination;

/// <summary>
/// Answers with status 503 and <c>Retry-After</c> if Redis is unavailable or full, or if a lock is busy. The problem details explain
/// whether the request's change was made. Other exceptions go to the next handler.
/// </summary>
/// <remarks>
/// Register it with <c>AddProblemDetails().AddExceptionHandler&lt;RedisExceptionHandler&gt;()</c>, and call
/// <c>UseExceptionHandler()</c>. In an outage, the delay follows the <see cref="RetryAfterSchedule"/>. After a busy lock or a region's
/// refusal, it is 1 s. Safe for concurrent use.
/// </remarks>
/// <param name="problems">The service that writes the problem details.</param>
/// <param name="schedule">The schedule of the retries; null to use a separate one for this handler.</param>
public sealed class RedisExceptionHandler(IProblemDetailsService problems, RetryAfterSchedule? schedule = null) : IExceptionHandler
{
    private readonly RetryAfterSchedule _schedule = schedule ?? new();

    /// <inheritdoc/>
    public async ValueTask<bool> TryHandleAsync(HttpContext httpContext, Exception exception, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(httpContext);
        if (Explain(exception) is not { } detail)
        {
            return false;
        }

        httpContext.Response.StatusCode = StatusCodes.Status503ServiceUnavailable;
        if (RedisFailure.IsOutage(exception) && !RegionNotActiveException.IsCauseOf(exception))
        {
            _schedule.SetHeader(httpContext.Response);
        }
        else
        {
            httpContext.Response.Headers.RetryAfter = "1";
        }

        var problem = new ProblemDetailsContext
        {
            HttpContext = httpContext,
            Exception = exception,
            ProblemDetails = { Status = StatusCodes.Status503ServiceUnavailable, Detail = detail },
        };

        // A client that does not accept JSON gets only the status and the header.
        await problems.TryWriteAsync(problem).ConfigureAwait(false);
        return true;
    }

    /// <summary>Returns an explanation if the same request may succeed later; otherwise, null.</summary>
    private static string? Explain(Exception exception) => exception switch
    {
        NotDurableException { IsMainChange: true }
            => "The change was made, but a failover could still undo it. Repeat the request to find out whether the change is permanent.",
        NotDurableException => "Too few servers have the data for this response. The outcome is unknown. Try again.",
        CoordinationException { Outcome: WriteOutcome.Unknown } => "Redis did not respond. The outcome is unknown. Try again.",
        // A repeated request acquires a new lease.
        LeaseNotAcquiredException or LeaseLostException => "Another request is changing the same resource. Try again.",
        RegionNotActiveException { ActiveRegion: { } active } e when active != e.Region
            => $"This region, {e.Region}, does not accept changes. The active region is {active}.",
        RegionNotActiveException e => $"This region, {e.Region}, does not accept changes at the moment. Try again.",
        ProjectionNotReadyException => "This data is still being prepared. Try again.",
        // The request may have made other changes before this one.
        CoordinationException { IsTransient: true } => "Redis did not accept a change. Try again.",
        _ when RedisFailure.IsOutage(exception) => "Redis is unavailable or full. The outcome is unknown. Try again.",
        _ => null,
    };
}
