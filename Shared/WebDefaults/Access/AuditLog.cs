using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Diagnostics;

namespace AspireRedis.WebDefaults;

/// <summary>Logs operators' changes, their reads of personal data, and a limited number of refused requests.</summary>
/// <remarks>Add it before the exception handler, because a failed request can change data.</remarks>
internal sealed partial class AuditLog : IMiddleware
{
    private const int MaxTextLength = 200;

    private readonly ILogger _all;
    private readonly ThrottledLogger _ofStrangers;
    private readonly ThrottledLogger _ofUsers;

    public AuditLog(ILoggerFactory loggers, TimeProvider clock)
    {
        _all = loggers.CreateLogger("AspireRedis.Audit");
        // With a common limit, a stranger could hide the refusals of signed-in callers.
        _ofStrangers = new ThrottledLogger(_all, "refusals of anonymous callers", clock);
        _ofUsers = new ThrottledLogger(_all, "refusals of signed-in callers", clock);
    }

    /// <summary>Returns the beginning of a caller's text, without control characters that could forge or hide a log entry.</summary>
    public static string Clean(string text) => ControlCharacter().Replace(text[..Math.Min(text.Length, MaxTextLength)], " ");

    public async Task InvokeAsync(HttpContext context, RequestDelegate next)
    {
        try
        {
            await next(context);
        }
        finally
        {
            ChooseLogger(context)?.LogInformation(
                "{Caller} from {Address}: {Method} {Path} was answered with {Status}.",
                Clean(context.User.Identity?.Name ?? context.User.FindFirst("scope")?.Value ?? "Anonymous"),
                context.Connection.RemoteIpAddress,
                Clean(context.Request.Method),
                Clean(TargetOf(context)),
                context.Response.StatusCode);
        }
    }

    [GeneratedRegex(@"[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]")]
    private static partial Regex ControlCharacter();

    private static bool HasPersonalData(HttpContext context)
    {
        // The exception handler removes the endpoint from the request.
        var endpoint = context.GetEndpoint() ?? context.Features.Get<IExceptionHandlerFeature>()?.Endpoint;
        return endpoint?.Metadata.GetMetadata<PersonalData>() is not null;
    }

    private static string TargetOf(HttpContext context)
    {
        var path = context.Request.Path.ToUriComponent();
        string? customer = context.Request.Query["userId"];
        return customer is null ? path : path + QueryString.Create("userId", customer);
    }

    private ILogger? ChooseLogger(HttpContext context)
    {
        if (context.User.Has(Permissions.Operator) && (!context.Request.IsRead() || HasPersonalData(context)))
        {
            return _all;
        }
        var isSignedIn = context.User.Identity?.IsAuthenticated == true;
        var isRefused = context.Response.StatusCode is StatusCodes.Status401Unauthorized or StatusCodes.Status403Forbidden;
        if (isSignedIn)
        {
            return isRefused ? _ofUsers : null;
        }
        // An open endpoint, such as /health, also reveals whether a key is valid.
        var hasWrongKey = context.Request.Headers.Authorization.Count > 0;
        return isRefused || hasWrongKey ? _ofStrangers : null;
    }

    /// <summary>Marks an endpoint that returns personal data.</summary>
    internal sealed class PersonalData;
}
