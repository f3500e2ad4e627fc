using System.Net;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Decides whether a request may view the page, and whether it may make changes.</summary>
internal sealed class PageAccess(OperatorPageOptions options, HttpContext context)
{
    private const string CrossSiteError = "Pages from other sites may not make changes here.";

    // The middleware for forwarded headers replaces X-Forwarded-For with X-Original-For.
    private static readonly string[] s_proxyHeaderPrefixes = ["Forwarded", "X-Forwarded-", "X-Original-", "X-Real-IP", "Via"];

    public async Task<bool> MayActAsync()
    {
        if (options.ActionPolicy is not null)
        {
            return await IsAuthorizedAsync(options.ActionPolicy).ConfigureAwait(false);
        }

        return options.ViewPolicy is null && options.IsDevelopment && IsLocal();
    }

    public async Task EnsureMayViewAsync()
    {
        var application = context.GetEndpoint()!.Metadata.GetRequiredMetadata<ApplicationPolicy>();
        if (!application.SelectsUsers && !(options.IsDevelopment && IsLocal()))
        {
            throw PageProblem.Forbidden(
                "Without a policy that demands more than a sign-in, this page is available only in development, at localhost, without a proxy.");
        }

        var meetsViewPolicy = options.ViewPolicy is null || await IsAuthorizedAsync(options.ViewPolicy).ConfigureAwait(false);
        if (!meetsViewPolicy || !await application.AllowsAsync(context).ConfigureAwait(false))
        {
            throw PageProblem.Forbidden("You may not view this page.");
        }
    }

    public async Task EnsureMayActAsync()
    {
        await EnsureMayViewAsync().ConfigureAwait(false);
        if (!await MayActAsync().ConfigureAwait(false))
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

    private static bool IsFromProxy(string header)
        => s_proxyHeaderPrefixes.Any(prefix => header.StartsWith(prefix, StringComparison.OrdinalIgnoreCase));

    /// <summary>Returns whether a request comes from this machine and is addressed to it.</summary>
    private bool IsLocal()
    {
        // A proxy or a tunnel on this machine connects from a local address on behalf of anyone.
        if (context.Request.Headers.Keys.Any(IsFromProxy))
        {
            return false;
        }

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

    /// <summary>
    /// Authorizes the request again, because <c>AllowAnonymous</c> on a route group would bypass the middleware.
    /// </summary>
    private async Task<bool> IsAuthorizedAsync(string policy)
    {
        var authorization = context.RequestServices.GetRequiredService<IAuthorizationService>();
        var result = await authorization.AuthorizeAsync(context.User, context, policy).ConfigureAwait(false);
        return result.Succeeded;
    }
}
