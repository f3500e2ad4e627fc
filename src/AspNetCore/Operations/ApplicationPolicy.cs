using AspireRedis.Coordination;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Authorization.Infrastructure;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>The requirements that the application has added with <c>RequireAuthorization</c> to the page or its group.</summary>
/// <param name="endpoint">An endpoint, before the page adds its own policies.</param>
/// <param name="options">The options of the page.</param>
internal sealed class ApplicationPolicy(EndpointBuilder endpoint, OperatorPageOptions options)
{
    private readonly IAuthorizeData[] _named = [.. endpoint.Metadata.OfType<IAuthorizeData>()];
    private readonly AuthorizationPolicy[] _built = [.. endpoint.Metadata.OfType<AuthorizationPolicy>()];
    private readonly AuthorizationOptions _policies
        = endpoint.ApplicationServices.GetRequiredService<IOptions<AuthorizationOptions>>().Value;

    public bool Exists => _named.Length + _built.Length > 0;

    /// <summary>Gets a value indicating whether these requirements or the page's own demand more than a sign-in.</summary>
    /// <remarks>Each customer can sign in, so a sign-in does not protect the events of the others.</remarks>
    public bool SelectsUsers => _built.Any(Selects) || _named.Any(Selects) || (options.ViewPolicy is { } name && Selects(name));

    public bool IsMissing => !options.IsDevelopment && !SelectsUsers;

    public async Task<bool> AllowsAsync(HttpContext context)
    {
        if (!Exists)
        {
            return true;
        }

        var services = context.RequestServices;
        var provider = services.GetRequiredService<IAuthorizationPolicyProvider>();
        var policy = await AuthorizationPolicy.CombineAsync(provider, _named, _built).ConfigureAwait(false);
        var authorization = services.GetRequiredService<IAuthorizationService>();
        var result = await authorization.AuthorizeAsync(context.User, context, policy!).ConfigureAwait(false);
        return result.Succeeded;
    }

    private static bool Selects(AuthorizationPolicy policy)
        => policy.Requirements.Any(requirement => requirement is not DenyAnonymousAuthorizationRequirement);

    // An unknown name belongs to the application's own policy provider, or it fails each request.
    private bool Selects(string name) => _policies.GetPolicy(name) is not { } policy || Selects(policy);

    private bool Selects(IAuthorizeData data)
    {
        if (!string.IsNullOrWhiteSpace(data.Roles))
        {
            return true;
        }

        if (!string.IsNullOrWhiteSpace(data.Policy))
        {
            return Selects(data.Policy);
        }

        // ASP.NET Core applies the default policy only if the endpoint has no policy object.
        return _built.Length == 0 && Selects(_policies.DefaultPolicy);
    }
}
