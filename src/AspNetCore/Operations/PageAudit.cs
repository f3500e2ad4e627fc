using System.Security.Claims;
using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Authorization.Infrastructure;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Logs each action and each read of application data, and a limited number of refusals. Safe for concurrent use.</summary>
internal sealed partial class PageAudit(ILogger logger, TimeProvider clock) : IAuthorizationRequirementData
{
    private const int MaxTextLength = 300;

    private static readonly object s_isAdmitted = new();

    // With a common limit, a stranger could hide the refusals of signed-in users.
    private readonly ThrottledLogger _ofStrangers = new(logger, "refusals of anonymous users of the page", clock);
    private readonly ThrottledLogger _ofUsers = new(logger, "refusals of signed-in users of the page", clock);

    public static string? UserOf(HttpContext context) => context.User.Identity?.Name
        ?? context.User.FindFirstValue(ClaimTypes.NameIdentifier)
        ?? context.User.FindFirstValue("sub");

    /// <summary>Notes that a request has passed all checks of its access.</summary>
    public static void Admit(HttpContext context) => context.Items[s_isAdmitted] = true;

    /// <summary>Logs a request as refused when it ends, unless <see cref="Admit"/> has been called for it.</summary>
    public void Watch(HttpContext context)
    {
        if (context.Items.TryAdd(s_isAdmitted, false))
        {
            context.Response.OnCompleted(() => LogIfRefusedAsync(context));
        }
    }

    /// <summary>Returns a requirement that always succeeds, and watches the requests that the middleware may refuse.</summary>
    public IEnumerable<IAuthorizationRequirement> GetRequirements()
    {
        return [new AssertionRequirement(WatchRequest)];

        bool WatchRequest(AuthorizationHandlerContext authorization)
        {
            if (authorization.Resource is HttpContext context)
            {
                Watch(context);
            }

            return true;
        }
    }

    public void LogAction(HttpContext context, string request, string outcome) => logger.LogInformation(
        "{User} from {Address} requested {Action} with {Request}. Outcome: {Outcome}.",
        NameOf(context),
        context.Connection.RemoteIpAddress,
        context.Request.Path.ToUriComponent(),
        request,
        outcome);

    public void LogRead(HttpContext context)
    {
        // Logs only known parameters, so that padding cannot push them out of the entry.
        string[] names = ["name", "id", "stream", "group", "key", "state", "status", "step", "search"];
        var query = context.Request.Query;
        var selection = names.Where(query.ContainsKey).Select(name => $"{name}={Clean(query[name].ToString())}");
        logger.LogInformation(
            "{User} from {Address} read {Path} with {Selection}.",
            NameOf(context),
            context.Connection.RemoteIpAddress,
            context.Request.Path.ToUriComponent(),
            string.Join(", ", selection));
    }

    private static string NameOf(HttpContext context) => Clean(UserOf(context) ?? "A user without a name");

    // A line break could forge a log entry, and an escape sequence could hide one in a terminal.
    private static string Clean(string text) => ControlCharacter().Replace(text[..Math.Min(text.Length, MaxTextLength)], " ");

    [GeneratedRegex(@"[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]")]
    private static partial Regex ControlCharacter();

    private Task LogIfRefusedAsync(HttpContext context)
    {
        if (context.Items[s_isAdmitted] is true)
        {
            return Task.CompletedTask;
        }

        var refusals = context.User.Identity?.IsAuthenticated == true ? _ofUsers : _ofStrangers;
        refusals.LogInformation(
            "{User} from {Address} was refused {Path} with status {Status}.",
            NameOf(context),
            context.Connection.RemoteIpAddress,
            Clean(context.Request.Path.ToUriComponent()),
            context.Response.StatusCode);
        return Task.CompletedTask;
    }
}
