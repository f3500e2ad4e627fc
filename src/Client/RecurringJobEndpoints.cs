using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Routing;

namespace AspireRedis.Client;

/// <summary>
/// Maps endpoints with which operators see and control the recurring jobs of this service. Do not expose them to customers: use
/// <c>app.MapRecurringJobs().RequireAuthorization("operators")</c>, or a separate port.
/// </summary>
public static class RecurringJobEndpoints
{
    /// <summary>The <c>type</c> of the problem details when this service has no job with the name.</summary>
    public const string UnknownJob = "urn:aspireredis:problem:unknown-job";

    /// <summary>Maps the endpoints for recurring jobs. They return errors as problem details (RFC 9457).</summary>
    /// <remarks>
    /// <list type="bullet">
    /// <item><c>GET /jobs</c> lists the jobs without an argument, with their history and their next run.</item>
    /// <item><c>GET /jobs/{name}?cursor=</c> returns a page of all jobs with this name.</item>
    /// <item><c>POST /jobs/{name}/run</c> runs a job once, and <c>POST /jobs/{name}/cancel</c> cancels its current occurrence.</item>
    /// <item><c>POST /jobs/{name}/pause</c> pauses the schedule of a job, and <c>POST /jobs/{name}/resume</c> ends the pause.</item>
    /// </list>
    /// For a job with an argument, add <c>?argument=</c> to a POST request.
    /// </remarks>
    /// <param name="routes">The application, or a group of its routes.</param>
    /// <returns>The group of these endpoints. Call <c>RequireAuthorization()</c> on it.</returns>
    public static RouteGroupBuilder MapRecurringJobs(this IEndpointRouteBuilder routes)
    {
        ArgumentNullException.ThrowIfNull(routes);
        var group = routes.MapGroup("").WithTags("Recurring jobs");
        group.MapGet("/jobs", async ([FromServices] IRecurringJobs jobs, CancellationToken cancellationToken)
            => TypedResults.Ok(await jobs.ListAsync(cancellationToken).ConfigureAwait(false))).WithName("ListRecurringJobs")
            .WithSummary("Lists the recurring jobs without an argument, with their history and their next run.");
        group.MapGet("/jobs/{job}", (PathName job, string? cursor, [FromServices] IRecurringJobs jobs, CancellationToken cancellationToken)
            => RespondAsync(job, async () => await jobs.ListByNameAsync(job, cursor, cancellationToken).ConfigureAwait(false) is { } page
                ? TypedResults.Ok(page) : null)).WithName("ListRecurringJobsByName").WithSummary("Lists the recurring jobs with one name.");
        Map("run", "RunRecurringJob", "Runs a job once.", jobs => jobs.RunNowAsync);
        Map("cancel", "CancelRecurringJob", "Cancels the current occurrence of a job.", jobs => jobs.CancelAsync);
        Map("pause", "PauseRecurringJob", "Pauses the schedule of a job.", jobs => jobs.PauseAsync);
        Map("resume", "ResumeRecurringJob", "Ends the pause of a job.", jobs => jobs.ResumeAsync);
        return group;

        void Map(
            string action, string name, string summary, Func<IRecurringJobs, Func<string, string?, CancellationToken, Task<bool>>> method)
            => group.MapPost($"/jobs/{{job}}/{action}", (
                PathName job, string? argument, [FromServices] IRecurringJobs jobs, CancellationToken cancellationToken)
                => RespondAsync(RecurringJobState.IdOf(job, argument), async ()
                    => await method(jobs)(job, argument, cancellationToken).ConfigureAwait(false) ? TypedResults.NoContent() : null))
                .WithName(name).WithSummary(summary);
    }

    private static async Task<Results<T, ProblemHttpResult>> RespondAsync<T>(string job, Func<Task<T?>> find)
        where T : class, IResult
    {
        try
        {
            return await find().ConfigureAwait(false) is { } result ? result : TypedResults.Problem(
                $"This service has no recurring job '{job}'.", statusCode: StatusCodes.Status404NotFound, title: "Unknown job", type: UnknownJob);
        }
        catch (ArgumentException e)
        {
            return TypedResults.Problem(e.Message, statusCode: StatusCodes.Status400BadRequest);
        }
    }
}
