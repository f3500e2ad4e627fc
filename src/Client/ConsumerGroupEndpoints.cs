using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Routing;

namespace AspireRedis.Client;

/// <summary>Provides endpoints for operators to pause and resume this service's consumer groups. Do not expose them to customers.</summary>
public static class ConsumerGroupEndpoints
{
    /// <summary>The problem details <c>type</c> if this service has no such consumer group.</summary>
    public const string UnknownGroup = "urn:aspireredis:problem:unknown-group";

    /// <summary>
    /// Maps <c>POST /consumer-groups/{group}/pause</c> and <c>POST /consumer-groups/{group}/resume</c>. They apply to all instances, and to
    /// all streams that the group reads in this service.
    /// </summary>
    /// <param name="routes">The application or a route group.</param>
    /// <returns>The route group with these endpoints. Call <c>RequireAuthorization()</c> on it.</returns>
    public static RouteGroupBuilder MapConsumerGroups(this IEndpointRouteBuilder routes)
    {
        ArgumentNullException.ThrowIfNull(routes);
        var endpoints = routes.MapGroup("").WithTags("Consumer groups");
        endpoints.MapPost("/consumer-groups/{group}/pause", PauseAsync).WithName("PauseConsumerGroup")
            .WithSummary("Pauses a consumer group in all instances.");
        endpoints.MapPost("/consumer-groups/{group}/resume", ResumeAsync).WithName("ResumeConsumerGroup")
            .WithSummary("Resumes a paused consumer group.");
        return endpoints;
    }

    private static Task<Results<NoContent, ProblemHttpResult>> PauseAsync(
        PathName group, [FromServices] ConsumerGroupService consumers, [FromServices] IConsumerGroups groups, CancellationToken aborted)
        => ChangeAsync(group, consumers, stream => groups.PauseAsync(stream, group, aborted));

    private static Task<Results<NoContent, ProblemHttpResult>> ResumeAsync(
        PathName group, [FromServices] ConsumerGroupService consumers, [FromServices] IConsumerGroups groups, CancellationToken aborted)
        => ChangeAsync(group, consumers, stream => groups.ResumeAsync(stream, group, aborted));

    private static async Task<Results<NoContent, ProblemHttpResult>> ChangeAsync(
        string group, ConsumerGroupService consumers, Func<string, Task<bool>> changeAsync)
        => (await Task.WhenAll(consumers.Registrations.Where(own => own.Group == group).Select(own => changeAsync(own.Stream)))
            .ConfigureAwait(false)).Contains(true) ? TypedResults.NoContent()
            : TypedResults.Problem($"This service has no consumer group named '{group}'. GET /dead-letters lists its groups.",
                statusCode: StatusCodes.Status404NotFound, title: "Unknown consumer group", type: UnknownGroup);
}
