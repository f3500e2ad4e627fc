using System.Runtime.CompilerServices;
using System.Security.Claims;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc.Authorization;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.RateLimiting;

/// <summary>
/// Finds the user whom an endpoint's own authentication schemes sign in. <c>UseAuthentication</c> runs only the default scheme, and
/// <c>UseAuthorization</c> may come after the limiter. Safe for concurrent use.
/// </summary>
/// <remarks>
/// <see cref="HttpContext.User"/> stays as it is, because other middleware may have changed it. A scheme's handler keeps its result
/// for the request, so it checks a token only once.
/// </remarks>
internal sealed class EndpointUser
{
    private readonly ConditionalWeakTable<Endpoint, string[]> _schemes = [];

    /// <summary>Returns the user that <see cref="AuthenticateAsync"/> has found; null if there is none.</summary>
    public static ClaimsPrincipal? Of(HttpContext context) => context.Features.Get<Found>()?.User;

    public async ValueTask AuthenticateAsync(HttpContext context, Endpoint endpoint)
    {
        ClaimsPrincipal? user = null;
        foreach (var scheme in await SchemesOfAsync(context, endpoint).ConfigureAwait(false))
        {
            var result = await context.AuthenticateAsync(scheme).ConfigureAwait(false);
            if (result.Succeeded)
            {
                // As in UseAuthorization, the identities of a later scheme come first.
                user = user is null ? result.Principal : new ClaimsPrincipal(result.Principal.Identities.Concat(user.Identities));
            }
        }

        context.Features.Set(user is null ? null : new Found(user));
    }

    private async ValueTask<string[]> SchemesOfAsync(HttpContext context, Endpoint endpoint)
    {
        if (_schemes.TryGetValue(endpoint, out var known))
        {
            return known;
        }

        // MVC adds its filters to the metadata, and authorizes with them after the middleware.
        var metadata = endpoint.Metadata;
        var filters = metadata.GetOrderedMetadata<AuthorizeFilter>();
        var attributes = metadata.GetOrderedMetadata<IAuthorizeData>().Concat(filters.SelectMany(filter => filter.AuthorizeData ?? []));
        var policies = metadata.GetOrderedMetadata<AuthorizationPolicy>()
            .Concat(filters.Select(filter => filter.Policy).OfType<AuthorizationPolicy>());
        var provider = context.RequestServices.GetRequiredService<IAuthorizationPolicyProvider>();
        var policy = await AuthorizationPolicy.CombineAsync(provider, attributes, policies).ConfigureAwait(false);
        string[] schemes = [.. policy?.AuthenticationSchemes ?? []];
        if (provider.AllowsCachingPolicies)
        {
            _schemes.AddOrUpdate(endpoint, schemes);
        }

        return schemes;
    }

    private sealed record Found(ClaimsPrincipal User);
}
