using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>The exception that makes the operator page respond with problem details and an HTTP status.</summary>
internal sealed class PageProblem(int status, string message) : Exception(message)
{
    public int Status => status;

    public static PageProblem Forbidden(string message) => new(StatusCodes.Status403Forbidden, message);

    public static PageProblem NotFound(string message) => new(StatusCodes.Status404NotFound, message);

    public static PageProblem Conflict(string message) => new(StatusCodes.Status409Conflict, message);
}
