using System.Net;
using System.Security.Claims;
using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// Answers every request of the page: checks its access, logs actions, and turns errors into problem details.
/// </summary>
internal sealed class PageGate(OperatorPageOptions options, ILoggerFactory loggers)
{
    // With Trusted Types, the browser refuses to turn any text into markup, even if the page has a bug.
    private const string ContentSecurityPolicy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
        + "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

    private const string CrossSiteError = "Pages from other sites may not make changes here.";

    // The page does not use the JSON options of the application. It rejects unknown properties, because a misspelt
    // search would select all dead letters.
    private static readonly JsonSerializerOptions s_json = new(JsonSerializerDefaults.Web)
    {
        UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow,
        AllowDuplicateProperties = false,
        RespectNullableAnnotations = true,
        RespectRequiredConstructorParameters = true,
    };

    private static readonly Dictionary<string, string> s_contentTypes = new()
    {
        [".html"] = "text/html; charset=utf-8",
        [".css"] = "text/css; charset=utf-8",
        [".js"] = "text/javascript; charset=utf-8",
        [".svg"] = "image/svg+xml",
    };

    private readonly ILogger _audit = loggers.CreateLogger("AspireRedis.Audit");

    public static string? GetUserName(ClaimsPrincipal user)
    {
        return user.Identity?.Name
            ?? user.FindFirstValue(ClaimTypes.NameIdentifier)
            ?? user.FindFirstValue("sub");
    }

    /// <summary>
    /// Returns whether an exception is about the state of Redis, so that the operator should see its message.
    /// </summary>
    public static bool IsRedisProblem(Exception e) => e.IsRedisError() || e is PartitionException;

    public Task<bool> MayActAsync(HttpContext context) => IsAuthorizedAsync(context, options.ActionPolicy);

    public Task ServeFileAsync(HttpContext context)
    {
        return RespondAsync(context, async () =>
        {
            if (!options.AsksForToken)
            {
                await EnsureMayViewAsync(context).ConfigureAwait(false);
            }

            return FindFile(context.Request);
        });
    }

    public Task QueryAsync(HttpContext context, Func<HttpContext, Task<object>> readAsync)
    {
        return RespondAsync(context, async () =>
        {
            await EnsureMayViewAsync(context).ConfigureAwait(false);
            var result = await readAsync(context).ConfigureAwait(false);
            return Results.Json(result, s_json);
        });
    }

    /// <summary>Passes a request to the handler of the action that its route names.</summary>
    public Task DispatchAsync(HttpContext context, Dictionary<string, RequestDelegate> handlers)
    {
        var action = (string)context.Request.RouteValues["action"]!;
        if (handlers.TryGetValue(action, out var handler))
        {
            return handler(context);
        }

        return RespondAsync(context, async () =>
        {
            await EnsureMayActAsync(context).ConfigureAwait(false);
            throw PageProblem.NotFound($"The action must be {string.Join(" or ", handlers.Keys)}.");
        });
    }

    public RequestDelegate CreateHandler<TRequest, TResult>(Func<TRequest, CancellationToken, Task<TResult>> actAsync)
        where TRequest : class
    {
        return HandleAsync;

        Task HandleAsync(HttpContext context) => RespondAsync(context, () => RunActionAsync(context, actAsync));
    }

    private static IResult FindFile(HttpRequest request)
    {
        var file = request.RouteValues["file"] as string;
        var path = (request.PathBase + request.Path).ToString();
        if (file is null && path.Length > 0 && !path.EndsWith('/'))
        {
            // All URLs are relative, so that the page also works behind a proxy that removes a prefix.
            var lastSegment = path[path.LastIndexOf('/')..];
            return Results.Redirect($".{lastSegment}/");
        }

        file ??= "index.html";
        var content = typeof(PageGate).Assembly.GetManifestResourceStream($"OperatorPage/{file}");
        if (content is null)
        {
            throw PageProblem.NotFound("The page has no such file.");
        }

        return Results.Stream(content, s_contentTypes[Path.GetExtension(file)]);
    }

    private static async Task RespondAsync(HttpContext context, Func<Task<IResult>> getResultAsync)
    {
        var headers = context.Response.Headers;
        headers.ContentSecurityPolicy = ContentSecurityPolicy;
        headers.XContentTypeOptions = "nosniff";
        headers.CacheControl = "no-store";

        IResult result;
        try
        {
            result = await getResultAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (IsClientError(e) || IsRedisProblem(e))
        {
            result = Results.Problem(e.Message, statusCode: GetStatusCode(e));
        }

        await result.ExecuteAsync(context).ConfigureAwait(false);
    }

    private static bool IsClientError(Exception e) => e is PageProblem or ArgumentException or JsonException;

    private static int GetStatusCode(Exception e) => e switch
    {
        PageProblem problem => problem.Status,
        ArgumentException or JsonException => StatusCodes.Status400BadRequest,
        _ => StatusCodes.Status503ServiceUnavailable,
    };

    /// <summary>Returns whether a request comes from this machine and is addressed to it.</summary>
    private static bool IsLocal(HttpContext context)
    {
        var remoteAddress = context.Connection.RemoteIpAddress;
        if (remoteAddress is not null && !IPAddress.IsLoopback(remoteAddress))
        {
            return false;
        }

        // Without this check, any site could reach the page by pointing its own host name at this machine (DNS
        // rebinding).
        var host = context.Request.Host.Host;
        if (host == "localhost" || host.EndsWith(".localhost", StringComparison.Ordinal))
        {
            return true;
        }

        return IPAddress.TryParse(host, out var address) && IPAddress.IsLoopback(address);
    }

    private static void EnsureSameOrigin(HttpRequest request)
    {
        // Browsers send one of these headers with every POST request. Other clients send neither.
        var site = request.Headers["Sec-Fetch-Site"];
        var origin = request.Headers.Origin;
        if (site.Count > 0 && site != "same-origin")
        {
            throw PageProblem.Forbidden(CrossSiteError);
        }

        if (site.Count > 0 || origin.Count == 0)
        {
            return;
        }

        // Compares only the host, because a proxy may have terminated TLS.
        if (!Uri.TryCreate(origin, UriKind.Absolute, out var originUri) || originUri.Authority != request.Host.Value)
        {
            throw PageProblem.Forbidden(
                $"{CrossSiteError} The Origin header is '{origin}', but the Host header is '{request.Host}'. "
                + "Behind a proxy, pass on the Host header with its port, or apply X-Forwarded-Host.");
        }
    }

    private async Task<IResult> RunActionAsync<TRequest, TResult>(
        HttpContext context,
        Func<TRequest, CancellationToken, Task<TResult>> actAsync)
        where TRequest : class
    {
        var outcome = "unknown";
        TRequest? request = null;
        try
        {
            await EnsureMayActAsync(context).ConfigureAwait(false);
            request = await JsonSerializer
                .DeserializeAsync<TRequest>(context.Request.Body, s_json, context.RequestAborted)
                .ConfigureAwait(false);
            if (request is null)
            {
                throw new ArgumentException("The request body must be a JSON object.");
            }

            var result = await actAsync(request, context.RequestAborted).ConfigureAwait(false);
            outcome = JsonSerializer.Serialize(result, s_json);
            return Results.Json(result, s_json);
        }
        catch (Exception e) when (IsClientError(e))
        {
            outcome = $"refused with status {GetStatusCode(e)}";
            throw;
        }
        finally
        {
            LogAction(context, request, outcome);
        }
    }

    private void LogAction(HttpContext context, object? request, string outcome)
    {
        // New values of fields may be secrets.
        if (request is RequeueRequest { Changes: { } changes } edit)
        {
            var redacted = changes.ToDictionary(change => change.Key, string? (_) => FieldMask.Hidden);
            request = edit with { Changes = redacted };
        }

        // Logs no line breaks, so that a crafted user name cannot forge a log entry.
        var user = GetUserName(context.User)?.ReplaceLineEndings(" ") ?? "A user without a name";
        _audit.LogInformation(
            "{User} from {Address} requested {Action} with {Request}. Outcome: {Outcome}.",
            user,
            context.Connection.RemoteIpAddress,
            context.Request.Path.ToUriComponent(),
            JsonSerializer.Serialize(request, s_json),
            outcome);
    }

    /// <summary>
    /// Repeats the check of the middleware, which <c>AllowAnonymous</c> on a surrounding route group would turn off.
    /// </summary>
    private async Task<bool> IsAuthorizedAsync(HttpContext context, string? policy)
    {
        if (options.ViewPolicy is null)
        {
            return IsLocal(context);
        }

        if (policy is null)
        {
            return false;
        }

        var authorization = context.RequestServices.GetRequiredService<IAuthorizationService>();
        var result = await authorization.AuthorizeAsync(context.User, context, policy).ConfigureAwait(false);
        return result.Succeeded;
    }

    private async Task EnsureMayViewAsync(HttpContext context)
    {
        if (await IsAuthorizedAsync(context, options.ViewPolicy).ConfigureAwait(false))
        {
            return;
        }

        if (options.ViewPolicy is null)
        {
            throw PageProblem.Forbidden("Without an authorization policy, this page is available only at localhost.");
        }

        throw PageProblem.Forbidden("You may not view this page.");
    }

    private async Task EnsureMayActAsync(HttpContext context)
    {
        await EnsureMayViewAsync(context).ConfigureAwait(false);
        if (!await MayActAsync(context).ConfigureAwait(false))
        {
            throw PageProblem.Forbidden("You may view this page, but not make changes.");
        }

        EnsureSameOrigin(context.Request);

        // A form on another site cannot send this content type.
        if (!context.Request.HasJsonContentType())
        {
            throw new PageProblem(
                StatusCodes.Status415UnsupportedMediaType,
                "Send the request body as application/json.");
        }
    }
}
