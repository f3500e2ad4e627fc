using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Routing;

namespace AspireRedis.Client;

/// <summary>
/// Maps endpoints with which operators see, run and pause the recurring jobs of this service. Do not expose them to customers: use
/// <c>app.MapRecurringJobs().RequireAuthorization("operators")</c>, or a separate port.
/// </summary>
public static class RecurringJobEndpoints
{
    /// <summary>The <c>type</c> of the problem details when this service has no job with the name.</summary>
    public const string UnknownJob = "urn:aspireredis:problem:unknown-job";

    /// <summary>Maps the endpoints for recurring jobs. They return errors as problem details (RFC 9457).</summary>
    /// <remarks>
    /// <list type="bullet">
    /// <item><c>GET /jobs</c> lists the jobs with their last and next run.</item>
    /// <item><c>POST /jobs/{name}/run</c> runs a job once, within a few seconds.</item>
    /// <item><c>POST /jobs/{name}/pause</c> pauses the schedule of a job, and <c>POST /jobs/{name}/resume</c> ends the pause.</item>
    /// </list>
    /// </remarks>
    /// <param name="routes">The application, or a group of its routes.</param>
    /// <returns>The group of these endpoints. Call <c>RequireAuthorization()</c> on it.</returns>
    public static RouteGroupBuilder MapRecurringJobs(this IEndpointRouteBuilder routes)
    {
        ArgumentNullException.ThrowIfNull(routes);
        var group = routes.MapGroup("").WithTags("Recurring jobs");
        group.MapGet("/jobs", async ([FromServices] IRecurringJobs jobs, CancellationToken cancellationToken)
            => TypedResults.Ok(await jobs.ListAsync(cancellationToken).ConfigureAwait(false))).WithName("ListRecurringJobs")
            .WithSummary("Lists the recurring jobs of this service, with their last and next run.");
        Map("run", "RunRecurringJob", "Runs a job once, within a few seconds.", jobs => jobs.RunNowAsync);
        Map("pause", "PauseRecurringJob", "Pauses the schedule of a job.", jobs => jobs.PauseAsync);
        Map("resume", "ResumeRecurringJob", "Ends the pause of a job.", jobs => jobs.ResumeAsync);
        return group;

        void Map(string action, string name, string summary, Func<IRecurringJobs, Func<string, CancellationToken, Task<bool>>> method)
            => group.MapPost($"/jobs/{{job}}/{action}", async Task<Results<NoContent, ProblemHttpResult>> (
                PathName job, [FromServices] IRecurringJobs jobs, CancellationToken cancellationToken)
                => await method(jobs)(job, cancellationToken).ConfigureAwait(false)
                    ? TypedResults.NoContent()
                    : TypedResults.Problem($"This service has no recurring job '{job}'.", statusCode: StatusCodes.Status404NotFound,
                        title: "Unknown job", type: UnknownJob)).WithName(name).WithSummary(summary);
    }
}
