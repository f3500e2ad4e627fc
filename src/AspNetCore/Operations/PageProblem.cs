using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>The page refuses a request with this HTTP status.</summary>
internal sealed class PageProblem(int status, string message) : Exception(message)
{
    public int Status => status;

    public static PageProblem NotFound(string message) => new(StatusCodes.Status404NotFound, message);
}
