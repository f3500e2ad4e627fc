using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Creates the error responses of idempotent endpoints.</summary>
internal static class IdempotencyProblems
{
    public static IResult InvalidKey => Create(StatusCodes.Status400BadRequest, "invalid", "Invalid idempotency key",
        $"Send one header Idempotency-Key with 1 to {IdempotentRequest.MaxKeyLength} characters and no comma, for example a UUID.");

    public static IResult InUse => Create(StatusCodes.Status409Conflict, "in-use", "Request in progress",
        "A request with this idempotency key is still being processed. Try again later.");

    public static IResult Forgotten => Create(StatusCodes.Status410Gone, "forgotten", "Response not available",
        "The request was processed, but its response has been erased or could not be stored.");

    public static IResult Reused => Create(StatusCodes.Status422UnprocessableEntity, "reused", "Idempotency key reused",
        "This idempotency key was already used for a request with different content. Use a new key for a new request.");

    public static IResult InvalidForm(string detail)
        => Results.Problem(detail, statusCode: StatusCodes.Status400BadRequest, title: "Invalid form");

    private static IResult Create(int status, string kind, string title, string detail)
        => Results.Problem(detail, statusCode: status, title: title, type: $"urn:aspireredis:problem:idempotency-key-{kind}");
}
