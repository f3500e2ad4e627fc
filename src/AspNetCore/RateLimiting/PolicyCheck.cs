using System.Threading.RateLimiting;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore.RateLimiting;

/// <summary>
/// Matches the endpoints to their policies, and makes the application fail at startup if one is missing. Otherwise, ASP.NET Core would
/// respond to each request for the endpoint with status 500. Also adds the <see cref="SignInStep"/>, after all other options.
/// </summary>
internal sealed class PolicyCheck(IOptions<RateLimiterOptions> options, ConfiguredPolicies configured) : IStartupFilter
{
    public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next)
    {
        return app =>
        {
            // The endpoints do not exist before this call. The middleware copies the policies only after all startup filters.
            next(app);

            var endpoints = app.ApplicationServices.GetService<EndpointDataSource>()?.Endpoints ?? [];
            configured.Start(options.Value, [.. endpoints.Select(ConfiguredPolicies.PolicyOf).OfType<string>().Distinct()]);
            foreach (var endpoint in endpoints)
            {
                ThrowIfPolicyIsMissing(endpoint);
            }

            if (configured.HasAny && SignsIn(app.ApplicationServices))
            {
                options.Value.GlobalLimiter = new SignInStep(configured, options.Value.GlobalLimiter);
            }
        };
    }

    private static bool SignsIn(IServiceProvider services)
    {
        var registered = services.GetRequiredService<IServiceProviderIsService>();
        return registered.IsService(typeof(IAuthenticationService)) && registered.IsService(typeof(IAuthorizationPolicyProvider));
    }

    private void ThrowIfPolicyIsMissing(Endpoint endpoint)
    {
        if (ConfiguredPolicies.PolicyOf(endpoint) is { } policy && !Exists(policy))
        {
            throw new InvalidOperationException(
                $"The endpoint '{endpoint.DisplayName}' requires the rate limit '{policy}', "
                + $"but the configuration has no section 'RateLimits:{policy}'.");
        }
    }

    private bool Exists(string policy)
    {
        try
        {
            // The options have no public list of policies, but they reject a second policy with the same name.
            options.Value.AddPolicy(policy, _ => RateLimitPartition.GetNoLimiter(""));
            return false;
        }
        catch (ArgumentException)
        {
            return true;
        }
    }
}
