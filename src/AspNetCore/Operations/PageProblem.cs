using System.Text.Json;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>The exception that makes the operator page respond with problem details and an HTTP status.</summary>
internal sealed class PageProblem(int status, string message) : Exception(message)
{
    public int Status => status;

    public static PageProblem Forbidden(string message) => new(StatusCodes.Status403Forbidden, message);

    public static PageProblem NotFound(string message) => new(StatusCodes.Status404NotFound, message);

    public static PageProblem Conflict(string message) => new(StatusCodes.Status409Conflict, message);

    /// <summary>Returns whether an exception is about the state of Redis, so that the operator should see its message.</summary>
    public static bool IsAboutRedis(Exception e) => e.IsRedisError() || e is PartitionException;

    /// <summary>Describes an exception about the state of Redis. That of an outage has hundreds of bytes of diagnostics.</summary>
    public static string ReasonOf(Exception e) => ServiceFindings.IsOutage(e) ? ServiceFindings.Outage.Text : e.Message;

    /// <summary>Tells an operator what has become of an action that an exception about the state of Redis has ended.</summary>
    public static string OutcomeOf(Exception e) => RedisFailure.ImpliesNotApplied(e)
        ? $"The action has failed, and is not queued. {ReasonOf(e)}"
        : $"The action is not confirmed, so check whether it has taken effect. {ReasonOf(e)}";

    /// <summary>
    /// Returns whether an exception makes only one part of the page unreadable. Another service may have written the data
    /// of that part, so any exception is possible.
    /// </summary>
    public static bool IsOfOnePart(Exception e) => e is not OperationCanceledException || IsAboutRedis(e);

    /// <summary>Returns the status for an exception that the request itself has caused; otherwise, null.</summary>
    public static int? RefusalStatusOf(Exception e) => e switch
    {
        PageProblem problem => problem.Status,
        ArgumentException or JsonException => StatusCodes.Status400BadRequest,
        _ => null,
    };
}
