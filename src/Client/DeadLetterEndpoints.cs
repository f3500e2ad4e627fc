using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Routing;

namespace AspireRedis.Client;

/// <summary>Describes the state of one of this service's consumer groups.</summary>
/// <param name="Stream">The name of the stream.</param>
/// <param name="Group">The name of the group.</param>
/// <param name="Lag">The number of entries that were not delivered yet; null if the server does not know it.</param>
/// <param name="Pending">The number of entries that were delivered but not acknowledged.</param>
/// <param name="OldestPendingSeconds">The age of the oldest pending entry in seconds; null if there is none.</param>
/// <param name="DeadLetters">The number of dead letters in the stream, including those from other groups.</param>
internal sealed record ConsumerGroupView(string Stream, string Group, long? Lag, long Pending, double? OldestPendingSeconds,
    long DeadLetters);

/// <summary>The response to a requeue request.</summary>
/// <param name="EntryId">The ID of the new entry.</param>
internal sealed record Requeued(string EntryId);

/// <summary>The response to a request that requeues several dead letters.</summary>
/// <param name="Count">The number of requeued dead letters. In a dry run, the number that would be requeued.</param>
/// <param name="Next">The parameter <c>from</c> for the next request; null if there are no more dead letters.</param>
/// <param name="DryRun">Whether the request only counted the dead letters.</param>
internal sealed record RequeuedAll(int Count, string? Next, bool DryRun);

/// <summary>A name in a URL path. ASP.NET Core decodes every character except the slash.</summary>
internal readonly record struct PathName(string Value)
{
    public static implicit operator string(PathName name) => name.Value;

    public static bool TryParse(string text, out PathName name)
    {
        name = new PathName(text.Replace("%2F", "/", StringComparison.OrdinalIgnoreCase));
        return true;
    }

    public override string ToString() => Value;
}

/// <summary>An age in a URL query. It needs a colon, because <see cref="TimeSpan"/> reads "5" as five days.</summary>
internal readonly record struct Age(TimeSpan Value)
{
    public static bool TryParse(string text, out Age age)
    {
        var isTime = TimeSpan.TryParse(text, CultureInfo.InvariantCulture, out var value);
        age = new Age(value);
        return isTime && value >= TimeSpan.Zero && text.Contains(':', StringComparison.Ordinal);
    }
}

/// <summary>
/// Provides endpoints for operators to list, requeue and delete the dead letters of this service's consumer groups. Do not expose them to
/// customers. Use <c>app.MapDeadLetters().RequireAuthorization("operators")</c>, or a separate port.
/// </summary>
public static class DeadLetterEndpoints
{
    /// <summary>The problem details <c>type</c> if this service has no consumer group for the stream.</summary>
    public const string UnknownStream = "urn:aspireredis:problem:unknown-stream";

    /// <summary>
    /// The problem details <c>type</c> if the dead letter does not exist, or belongs to another service's consumer group.
    /// </summary>
    public const string UnknownDeadLetter = "urn:aspireredis:problem:unknown-dead-letter";

    /// <summary>Maps the endpoints for dead letters. The endpoints return errors as problem details (RFC 9457).</summary>
    /// <remarks>
    /// <list type="bullet">
    /// <item><c>GET /dead-letters</c> lists this service's consumer groups.</item>
    /// <item><c>GET /dead-letters/{stream}?from=&amp;count=</c> lists the dead letters of a stream.</item>
    /// <item><c>GET /dead-letters/{stream}/{id}</c> returns a dead letter, and <c>DELETE</c> deletes it.</item>
    /// <item><c>POST /dead-letters/{stream}/{id}/requeue</c> requeues a dead letter.</item>
    /// <item>
    /// <c>POST /dead-letters/{stream}/requeue</c> requeues all dead letters that match <c>group</c>, <c>reason</c>, <c>type</c>,
    /// <c>olderThan</c> and <c>youngerThan</c> (see <see cref="DeadLetterFilter"/>). Other parameters are <c>limit</c>, <c>from</c> and
    /// <c>dryRun</c>.
    /// </item>
    /// </list>
    /// A request with any other parameter gets status 400.
    /// </remarks>
    /// <param name="routes">The application or a route group.</param>
    /// <returns>The route group with these endpoints. Call <c>RequireAuthorization()</c> on it.</returns>
    public static RouteGroupBuilder MapDeadLetters(this IEndpointRouteBuilder routes)
    {
        ArgumentNullException.ThrowIfNull(routes);
        var letters = routes.MapGroup("").WithTags("Dead letters").AddEndpointFilterFactory(RejectUnknownParameters);
        letters.MapGet("/dead-letters", GroupsAsync).WithName("ListConsumerGroups")
            .WithSummary("Lists the consumer groups of this service.");
        letters.MapGet("/dead-letters/{stream}", ListAsync).WithName("ListDeadLetters")
            .WithSummary("Lists the dead letters of a stream, oldest first.");
        letters.MapGet("/dead-letters/{stream}/{id}", GetAsync).WithName("GetDeadLetter").WithSummary("Returns a dead letter.");
        letters.MapPost("/dead-letters/{stream}/{id}/requeue", RequeueAsync).WithName("RequeueDeadLetter")
            .WithSummary("Requeues a dead letter, so that its consumer group processes it again.");
        letters.MapPost("/dead-letters/{stream}/requeue", RequeueAllAsync).WithName("RequeueDeadLetters")
            .WithSummary("Requeues all matching dead letters, oldest first. A dry run only counts them.");
        letters.MapDelete("/dead-letters/{stream}/{id}", DeleteAsync).WithName("DeleteDeadLetter")
            .WithSummary("Deletes a dead letter permanently.");
        return letters;
    }

    /// <summary>Rejects misspelt parameters. Otherwise, <c>requeue?dry-run=true</c> would requeue all dead letters.</summary>
    private static EndpointFilterDelegate RejectUnknownParameters(EndpointFilterFactoryContext endpoint, EndpointFilterDelegate next)
    {
        var known = endpoint.MethodInfo.GetParameters().Where(p => !p.IsDefined(typeof(FromServicesAttribute), inherit: false))
            .Select(p => p.Name!).ToHashSet(StringComparer.OrdinalIgnoreCase);
        return context => context.HttpContext.Request.Query.Keys.FirstOrDefault(name => !known.Contains(name)) is { } unknown
            ? ValueTask.FromResult<object?>(Invalid(unknown, "There is no such parameter."))
            : next(context);
    }

    private static async Task<Ok<List<ConsumerGroupView>>> GroupsAsync(
        [FromServices] ConsumerGroupService consumers, [FromServices] IConsumerGroups groups,
        CancellationToken cancellationToken)
    {
        List<ConsumerGroupView> views = [];
        foreach (var (stream, group) in consumers.Registrations)
        {
            if (await groups.DescribeAsync(stream, group, cancellationToken).ConfigureAwait(false) is { } status)
            {
                views.Add(new ConsumerGroupView(stream, group, status.Lag, status.Pending, status.OldestPendingAge?.TotalSeconds,
                    status.DeadLetters));
            }
        }
        return TypedResults.Ok(views);
    }

    private static async Task<Results<Ok<Page<DeadLetter>>, ValidationProblem, ProblemHttpResult>> ListAsync(
        PathName stream, string? from, int? count, [FromServices] ConsumerGroupService consumers,
        [FromServices] IDeadLetters letters,
        CancellationToken cancellationToken)
    {
        if (OwnGroups(consumers, stream) is not { Count: > 0 } own)
        {
            return NoStream(stream);
        }
        if (count is < 1 or > IDeadLetters.MaxPage)
        {
            return Invalid("count", string.Create(CultureInfo.InvariantCulture, $"A page has 1 to {IDeadLetters.MaxPage} dead letters."));
        }
        try
        {
            return TypedResults.Ok(
                await letters.ListAsync(stream, new() { Groups = own }, from, count ?? 100, cancellationToken).ConfigureAwait(false));
        }
        catch (ArgumentException e) when (e.ParamName == "cursor")
        {
            return InvalidCursor();
        }
    }

    private static async Task<Results<Ok<DeadLetter>, ProblemHttpResult>> GetAsync(
        PathName stream, string id, [FromServices] ConsumerGroupService consumers,
        [FromServices] IDeadLetters letters, CancellationToken cancellationToken)
        => await FindAsync(stream, id, consumers, letters, cancellationToken)
            .ConfigureAwait(false) is { } letter ? TypedResults.Ok(letter)
            : NoLetter(stream, id);

    private static async Task<Results<Ok<Requeued>, ProblemHttpResult>> RequeueAsync(
        PathName stream, string id, [FromServices] ConsumerGroupService consumers,
        [FromServices] IDeadLetters letters, CancellationToken cancellationToken)
        => await FindAsync(stream, id, consumers, letters, cancellationToken).ConfigureAwait(false) is not null
            && await letters.RequeueAsync(stream, id, cancellationToken).ConfigureAwait(false) is { } entryId
            ? TypedResults.Ok(new Requeued(entryId))
            : NoLetter(stream, id);

    private static async Task<Results<Ok<RequeuedAll>, ValidationProblem, ProblemHttpResult>> RequeueAllAsync(
        PathName stream, string? group, string? reason, string? type, Age? olderThan, Age? youngerThan, int? limit,
        string? from, bool? dryRun, [FromServices] ConsumerGroupService consumers, [FromServices] IDeadLetters letters,
        CancellationToken cancellationToken)
    {
        if (OwnGroups(consumers, stream) is not { Count: > 0 } own)
        {
            return NoStream(stream);
        }
        if (group is not null && !own.Contains(group))
        {
            return Invalid("group",
                $"Use a consumer group that this service has on '{stream}': {string.Join(", ", own.Order(StringComparer.Ordinal))}.");
        }
        if (limit is < 1 or > IDeadLetters.MaxPage)
        {
            return Invalid("limit", string.Create(CultureInfo.InvariantCulture, $"Use a limit from 1 to {IDeadLetters.MaxPage}."));
        }
        var filter = new DeadLetterFilter
        {
            Groups = group is null ? own : [group], Reason = reason, EventType = type, OlderThan = olderThan?.Value,
            YoungerThan = youngerThan?.Value,
        };
        try
        {
            var batch = dryRun == true ? await letters.CountAsync(stream, filter, from, cancellationToken).ConfigureAwait(false)
                : await letters.RequeueAllAsync(stream, filter, from, limit ?? IDeadLetters.MaxPage, cancellationToken)
                    .ConfigureAwait(false);
            return TypedResults.Ok(new RequeuedAll(batch.Count, batch.Next, dryRun == true));
        }
        catch (ArgumentException e) when (e.ParamName == "cursor")
        {
            return InvalidCursor();
        }
    }

    private static async Task<Results<NoContent, ProblemHttpResult>> DeleteAsync(
        PathName stream, string id, [FromServices] ConsumerGroupService consumers,
        [FromServices] IDeadLetters letters, CancellationToken cancellationToken)
        => await FindAsync(stream, id, consumers, letters, cancellationToken).ConfigureAwait(false) is not null
            && await letters.DeleteAsync(stream, id, cancellationToken).ConfigureAwait(false)
            ? TypedResults.NoContent()
            : NoLetter(stream, id);

    private static async Task<DeadLetter?> FindAsync(
        string stream, string id, ConsumerGroupService consumers, IDeadLetters letters,
        CancellationToken cancellationToken)
        => OwnGroups(consumers, stream) is { Count: > 0 } own
            && await letters.FindAsync(stream, id, cancellationToken).ConfigureAwait(false) is { } letter && own.Contains(letter.Group)
            ? letter
            : null;

    private static HashSet<string> OwnGroups(ConsumerGroupService consumers, string stream)
        => [.. consumers.Registrations.Where(r => r.Stream == stream).Select(r => r.Group)];

    private static ProblemHttpResult NoStream(string stream)
        => TypedResults.Problem($"This service does not consume a stream named '{stream}'. GET /dead-letters lists its streams.", statusCode: StatusCodes.Status404NotFound,
        title: "Unknown stream", type: UnknownStream);

    private static ProblemHttpResult NoLetter(string stream, string id)
        => TypedResults.Problem($"This service has no dead letter '{id}' in the stream '{stream}'.",
            statusCode: StatusCodes.Status404NotFound, title: "Unknown dead letter", type: UnknownDeadLetter);

    private static ValidationProblem InvalidCursor() => Invalid("from", "Use the value of 'next' from an earlier response.");

    private static ValidationProblem Invalid(string name, string message)
        => TypedResults.ValidationProblem(new Dictionary<string, string[]> { [name] = [message] });
}
