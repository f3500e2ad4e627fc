using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// Maps the endpoints of the page. Each checks its access, logs its action, and turns errors into problem details.
/// </summary>
internal sealed class PageRoutes(RouteGroupBuilder page, OperatorPageOptions options, PageAudit audit, PermissionLog permissionLog)
{
    // With Trusted Types, the browser refuses to turn any text into markup, even if the page has a bug.
    private const string ContentSecurityPolicy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
        + "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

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

    public void MapFiles(string pattern)
    {
        var endpoint = page.MapGet(pattern, context => RespondAsync(context, ServeAsync));
        if (options.AsksForToken)
        {
            endpoint.AllowAnonymous();
        }
        else
        {
            ApplyPolicy(endpoint, options.ViewPolicy);
        }

        async Task<IResult> ServeAsync(HttpContext context, PageAccess access)
        {
            if (!options.AsksForToken)
            {
                await access.EnsureMayViewAsync().ConfigureAwait(false);
            }

            PageAudit.Admit(context);
            return FindFile(context.Request);
        }
    }

    public void MapQuery(string path, Func<PageScope, Task<object>> readAsync)
    {
        var endpoint = page.MapGet($"/api/{path}", context => RespondAsync(context, QueryAsync));
        ApplyPolicy(endpoint, options.ViewPolicy);

        async Task<IResult> QueryAsync(HttpContext context, PageAccess access)
        {
            await access.EnsureMayViewAsync().ConfigureAwait(false);
            PageAudit.Admit(context);
            var mayAct = await access.MayActAsync().ConfigureAwait(false);
            var scope = await ReadScopeAsync(context, mayAct).ConfigureAwait(false);
            var result = await readAsync(scope).ConfigureAwait(false);
            return Results.Json(result, s_json);
        }
    }

    public void MapAction<TRequest>(string path, Func<PageScope, TRequest, Task<object>> actAsync)
        where TRequest : class, IActionRequest
    {
        var endpoint = page.MapPost($"/api/{path}", context => RespondAsync(context, ActAsync));
        ApplyPolicy(endpoint, options.ActionPolicy ?? options.ViewPolicy);

        async Task<IResult> ActAsync(HttpContext context, PageAccess access)
        {
            await access.EnsureMayActAsync().ConfigureAwait(false);
            PageAudit.Admit(context);

            var outcome = "unknown";
            TRequest? request = null;
            try
            {
                request = await JsonSerializer
                    .DeserializeAsync<TRequest>(context.Request.Body, s_json, context.RequestAborted)
                    .ConfigureAwait(false);
                if (request is null)
                {
                    throw new ArgumentException("The request body must be a JSON object.");
                }

                var scope = await ReadScopeAsync(context, mayAct: true).ConfigureAwait(false);
                var result = await ChangeAsync(scope, request).ConfigureAwait(false);
                outcome = JsonSerializer.Serialize(result, s_json);
                return Results.Json(result, s_json);
            }
            catch (Exception e) when (PageProblem.RefusalStatusOf(e) is { } status)
            {
                outcome = $"refused with status {status}";
                throw;
            }
            finally
            {
                LogAction(context, request, outcome);
            }
        }

        async Task<object> ChangeAsync(PageScope scope, TRequest request)
        {
            try
            {
                return await actAsync(scope, request).ConfigureAwait(false);
            }
            catch (Exception e) when (PermissionDenied.Is(e.GetBaseException()))
            {
                var user = scope.Redis.Deployment.UserKeys.User;
                throw PageProblem.Forbidden($"The Redis user {user} may not make this change. Add the access rule {request.Rule}.");
            }
            finally
            {
                // The next overview must show the change. An action that has failed may have made a part of it.
                scope.Redis.GroupMonitor.Invalidate();
            }
        }
    }

    // The middleware signs the user in and sends challenges. PageAccess checks the policies again.
    private void ApplyPolicy(IEndpointConventionBuilder endpoint, string? policy)
    {
        // The conventions of route groups run before those of an endpoint.
        endpoint.Add(builder =>
        {
            var application = new ApplicationPolicy(builder, options);
            builder.Metadata.Add(application);
            if (application.Exists || policy is not null)
            {
                builder.Metadata.Add(audit);
            }

            // Otherwise, either policy can be the reason for a refusal.
            if (!application.Exists && policy is not null)
            {
                builder.Metadata.Add(new PolicyHeader(policy));
            }
        });
        if (policy is not null)
        {
            endpoint.RequireAuthorization(policy);
        }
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
        var content = typeof(PageRoutes).Assembly.GetManifestResourceStream($"OperatorPage/{file}");
        if (content is null)
        {
            throw PageProblem.NotFound("The page has no such file.");
        }

        return Results.Stream(content, s_contentTypes[Path.GetExtension(file)]);
    }

    private async Task RespondAsync(HttpContext context, Func<HttpContext, PageAccess, Task<IResult>> getResultAsync)
    {
        var headers = context.Response.Headers;
        headers.ContentSecurityPolicy = ContentSecurityPolicy;
        headers.XContentTypeOptions = "nosniff";
        headers.CacheControl = "no-store";
        headers.Remove(PolicyHeader.Name);

        audit.Watch(context);
        IResult result;
        try
        {
            result = await getResultAsync(context, new PageAccess(options, context)).ConfigureAwait(false);
        }
        catch (Exception e) when (PageProblem.RefusalStatusOf(e) is { } status)
        {
            result = Results.Problem(e.Message, statusCode: status);
        }
        catch (Exception e) when (PageProblem.IsAboutRedis(e))
        {
            var detail = HttpMethods.IsPost(context.Request.Method) ? PageProblem.OutcomeOf(e) : PageProblem.ReasonOf(e);
            result = Results.Problem(detail, statusCode: StatusCodes.Status503ServiceUnavailable);
        }

        await result.ExecuteAsync(context).ConfigureAwait(false);
    }

    private async Task<PageScope> ReadScopeAsync(HttpContext context, bool mayAct)
    {
        var root = context.RequestServices.Deployment(options.ConnectionName);
        var redis = context.RequestServices.GetRequiredKeyedService<RedisBackend>(options.ConnectionName);
        var reporter = context.RequestServices.GetRequiredKeyedService<InstanceReporter>(options.ConnectionName);
        var scope = new PageScope(root, redis, reporter, options, permissionLog, audit, context, mayAct);
        await scope.ReadReportsAsync().ConfigureAwait(false);
        return scope;
    }

    private void LogAction(HttpContext context, object? request, string outcome)
    {
        // New values of fields may be secrets.
        if (request is RequeueRequest { Changes: { } changes } edit)
        {
            var redacted = changes.ToDictionary(change => change.Key, string? (_) => FieldMask.Hidden);
            request = edit with { Changes = redacted };
        }

        audit.LogAction(context, JsonSerializer.Serialize(request, s_json), outcome);
    }
}
