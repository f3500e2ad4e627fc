using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>The requirements that the application has added with <c>RequireAuthorization</c> to the page or its group.</summary>
/// <param name="metadata">The metadata of an endpoint, before the page adds its own policies.</param>
/// <param name="isRequired">true if nothing else protects the page.</param>
internal sealed class ApplicationPolicy(IList<object> metadata, bool isRequired)
{
    private readonly IAuthorizeData[] _named = [.. metadata.OfType<IAuthorizeData>()];
    private readonly AuthorizationPolicy[] _built = [.. metadata.OfType<AuthorizationPolicy>()];

    public bool Exists => _named.Length + _built.Length > 0;

    public bool IsMissing => isRequired && !Exists;

    public async Task<bool> AllowsAsync(HttpContext context)
    {
        if (!Exists)
        {
            return !isRequired;
        }

        var services = context.RequestServices;
        var provider = services.GetRequiredService<IAuthorizationPolicyProvider>();
        var policy = await AuthorizationPolicy.CombineAsync(provider, _named, _built).ConfigureAwait(false);
        var authorization = services.GetRequiredService<IAuthorizationService>();
        var result = await authorization.AuthorizeAsync(context.User, context, policy!).ConfigureAwait(false);
        return result.Succeeded;
    }
}
