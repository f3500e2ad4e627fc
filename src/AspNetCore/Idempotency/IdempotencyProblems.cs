using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Creates the error responses of idempotent endpoints.</summary>
internal static class IdempotencyProblems
{
    public static IResult InvalidKey => Create(
        StatusCodes.Status400BadRequest,
        kind: "invalid",
        title: "Invalid idempotency key",
        detail: $"Send one header Idempotency-Key with 1 to {InputLimits.MaxIdempotencyKeyLength} characters, for example a UUID. "
            + "A key with a comma needs quotes.");

    public static IResult GuessableKey => Create(
        StatusCodes.Status400BadRequest,
        kind: "invalid",
        title: "Idempotency key too easy to guess",
        detail: $"An anonymous caller needs a random Idempotency-Key with at least {IdempotentRequest.MinAnonymousKeyLength} "
            + "characters, for example a UUID.");

    public static IResult InUse => Create(
        StatusCodes.Status409Conflict,
        kind: "in-use",
        title: "Request in progress",
        detail: "A request with this idempotency key is still being processed. Try again later.");

    public static IResult Interrupted => Create(
        StatusCodes.Status503ServiceUnavailable,
        kind: "interrupted",
        title: "Request interrupted",
        detail: "This attempt could not finish, for example because of a failover. Repeat the request with the same key.");

    public static IResult Reused => Create(
        StatusCodes.Status422UnprocessableEntity,
        kind: "reused",
        title: "Idempotency key reused",
        detail: "This idempotency key was already used for a request with different content. "
            + "Use a new key for a new request.");

    public static IResult InvalidForm(string detail)
    {
        return Results.Problem(detail, statusCode: StatusCodes.Status400BadRequest, title: "Invalid form");
    }

    private static IResult Create(int status, string kind, string title, string detail)
    {
        var type = $"urn:aspireredis:problem:idempotency-key-{kind}";
        return Results.Problem(detail, statusCode: status, title: title, type: type);
    }
}
