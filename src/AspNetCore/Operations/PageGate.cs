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

/// <summary>Answers every request of the page: checks its access, logs actions, and turns errors into problem details.</summary>
internal sealed class PageGate(OperatorPageOptions options, ILoggerFactory loggers)
{
    // With Trusted Types, the browser refuses to turn any text into markup, even if the page has a bug.
    private const string ContentSecurityPolicy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
        + "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

    // The page does not use the JSON options of the application. It rejects unknown properties, because a misspelt search would select
    // all dead letters.
    private static readonly JsonSerializerOptions s_json = new(JsonSerializerDefaults.Web)
    {
        UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow, AllowDuplicateProperties = false,
        RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true,
    };

    private static readonly Dictionary<string, string> s_contentTypes = new()
    {
        [".html"] = "text/html; charset=utf-8", [".css"] = "text/css; charset=utf-8", [".js"] = "text/javascript; charset=utf-8",
        [".svg"] = "image/svg+xml",
    };

    private readonly ILogger _audit = loggers.CreateLogger("AspireRedis.Audit");

    public static string? NameOf(ClaimsPrincipal user)
        => user.Identity?.Name ?? user.FindFirstValue(ClaimTypes.NameIdentifier) ?? user.FindFirstValue("sub");

    /// <summary>Returns whether an exception is about the state of Redis, so that the operator should see its message.</summary>
    public static bool IsOfRedis(Exception e) => e.IsRedisError() || e is PartitionException;

    public Task<bool> MayActAsync(HttpContext context) => MeetsAsync(context, options.ActionPolicy);

    public Task ServeFileAsync(HttpContext context) => RespondAsync(context, async () =>
    {
        if (!options.AsksForToken)
        {
            await DemandViewAsync(context).ConfigureAwait(false);
        }
        var (file, path) = (context.Request.RouteValues["file"] as string, (context.Request.PathBase + context.Request.Path).ToString());
        // All URLs are relative, so that the page also works behind a proxy that removes a prefix.
        return file is null && path.Length > 0 && path[^1] != '/' ? Results.Redirect($".{path[path.LastIndexOf('/')..]}/")
            : typeof(PageGate).Assembly.GetManifestResourceStream($"OperatorPage/{file ??= "index.html"}") is { } content
            ? Results.Stream(content, s_contentTypes[Path.GetExtension(file)]) : throw PageProblem.NotFound("The page has no such file.");
    });

    public Task QueryAsync(HttpContext context, Func<HttpContext, Task<object>> readAsync) => RespondAsync(context, async () =>
    {
        await DemandViewAsync(context).ConfigureAwait(false);
        return Results.Json(await readAsync(context).ConfigureAwait(false), s_json);
    });

    public Task ActAsync<T>(HttpContext context, Func<string, T, CancellationToken, Task<object>> changeAsync)
        where T : class => RespondAsync(context, async () =>
    {
        var (action, request, outcome) = ((string)context.Request.RouteValues["action"]!, default(T), "unknown");
        try
        {
            await DemandActionAsync(context).ConfigureAwait(false);
            request = await JsonSerializer.DeserializeAsync<T>(context.Request.Body, s_json, context.RequestAborted).ConfigureAwait(false)
                ?? throw new ArgumentException("The request body must be a JSON object.");
            var result = await changeAsync(action, request, context.RequestAborted).ConfigureAwait(false);
            outcome = JsonSerializer.Serialize(result, s_json);
            return Results.Json(result, s_json);
        }
        catch (Exception e) when (e is PageProblem or ArgumentException or JsonException)
        {
            outcome = $"refused with status {(e as PageProblem)?.Status ?? StatusCodes.Status400BadRequest}";
            throw;
        }
        finally
        {
            // JSON escapes line breaks, so a name cannot forge a log entry. New values of fields may be secrets.
            object? logged = request is DeadLetterRequest { Changes: { } changes } edit
                ? edit with { Changes = changes.ToDictionary(change => change.Key, string? (_) => FieldMask.Hidden) } : request;
            _audit.LogInformation("{User} from {Address} requested {Action} with {Request}. Outcome: {Outcome}.",
                NameOf(context.User)?.ReplaceLineEndings(" ") ?? "A user without a name", context.Connection.RemoteIpAddress,
                context.Request.Path.ToUriComponent(), JsonSerializer.Serialize(logged, s_json), outcome);
        }
    });

    private static async Task RespondAsync(HttpContext context, Func<Task<IResult>> answerAsync)
    {
        var headers = context.Response.Headers;
        (headers.ContentSecurityPolicy, headers.XContentTypeOptions, headers.CacheControl) = (ContentSecurityPolicy, "nosniff", "no-store");
        IResult result;
        try
        {
            result = await answerAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (e is PageProblem or ArgumentException or JsonException || IsOfRedis(e))
        {
            result = Results.Problem(e.Message, statusCode: (e as PageProblem)?.Status
                ?? (e is ArgumentException or JsonException ? StatusCodes.Status400BadRequest : StatusCodes.Status503ServiceUnavailable));
        }
        await result.ExecuteAsync(context).ConfigureAwait(false);
    }

    /// <summary>Checks the host name too. Otherwise, any site could reach the page by resolving its own name to this machine.</summary>
    private static bool IsLocal(HttpContext context)
        => IPAddress.IsLoopback(context.Connection.RemoteIpAddress ?? IPAddress.Loopback) && context.Request.Host.Host is var host
            && (host == "localhost" || host.EndsWith(".localhost", StringComparison.Ordinal)
                || (IPAddress.TryParse(host, out var address) && IPAddress.IsLoopback(address)));

    /// <summary>Browsers send one of these headers with every POST request. Other clients send neither.</summary>
    private static void DemandSameOrigin(HttpRequest request)
    {
        const string Refusal = "Pages from other sites may not make changes here.";
        if (request.Headers["Sec-Fetch-Site"] is { Count: > 0 } site)
        {
            if (site != "same-origin")
            {
                throw new PageProblem(StatusCodes.Status403Forbidden, Refusal);
            }
            return;
        }
        // Compares only the host, because a proxy may have terminated TLS.
        var origin = request.Headers.Origin;
        if (origin.Count > 0 && !(Uri.TryCreate(origin, UriKind.Absolute, out var from) && from.Authority == request.Host.Value))
        {
            throw new PageProblem(StatusCodes.Status403Forbidden, $"{Refusal} The Origin header is '{origin}', but the Host header is "
                + $"'{request.Host}'. Behind a proxy, pass on the Host header with its port, or apply X-Forwarded-Host.");
        }
    }

    /// <summary>Repeats the check of the middleware, which <c>AllowAnonymous</c> on a surrounding route group would turn off.</summary>
    private async Task<bool> MeetsAsync(HttpContext context, string? policy)
        => options.ViewPolicy is null ? IsLocal(context) : policy is not null && (await context.RequestServices
            .GetRequiredService<IAuthorizationService>().AuthorizeAsync(context.User, context, policy).ConfigureAwait(false)).Succeeded;

    private async Task DemandViewAsync(HttpContext context)
    {
        if (!await MeetsAsync(context, options.ViewPolicy).ConfigureAwait(false))
        {
            throw new PageProblem(StatusCodes.Status403Forbidden, options.ViewPolicy is not null ? "You may not view this page."
                : "Without an authorization policy, this page is available only at localhost.");
        }
    }

    private async Task DemandActionAsync(HttpContext context)
    {
        await DemandViewAsync(context).ConfigureAwait(false);
        if (!await MayActAsync(context).ConfigureAwait(false))
        {
            throw new PageProblem(StatusCodes.Status403Forbidden, "You may view this page, but not make changes.");
        }
        DemandSameOrigin(context.Request);
        // A form on another site cannot send this content type.
        if (!context.Request.HasJsonContentType())
        {
            throw new PageProblem(StatusCodes.Status415UnsupportedMediaType, "Send the request body as application/json.");
        }
    }
}
