using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Routing.Matching;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>
/// Wraps each endpoint that requires a key when routing selects it, so that an application needs no middleware.
/// </summary>
internal sealed class IdempotencyPolicy : MatcherPolicy, IEndpointSelectorPolicy
{
    private readonly ConditionalWeakTable<Endpoint, Endpoint> _wrapped = [];

    // Other policies can replace endpoints too.
    public override int Order => int.MaxValue;

    /// <summary>Returns the options for the requests of an endpoint; null if they need no key.</summary>
    public static IdempotencyOptions? OptionsOf(EndpointMetadataCollection metadata)
    {
        var attribute = metadata.GetMetadata<RequireIdempotencyKeyAttribute>();
        return attribute?.Options ?? metadata.GetMetadata<IdempotencyOptions>();
    }

    public static bool IsSafe(string method)
    {
        return HttpMethods.IsGet(method) || HttpMethods.IsHead(method) || HttpMethods.IsOptions(method);
    }

    public bool AppliesToEndpoints(IReadOnlyList<Endpoint> endpoints)
    {
        return ContainsDynamicEndpoints(endpoints)
            || endpoints.Any(endpoint => OptionsOf(endpoint.Metadata) is not null);
    }

    public Task ApplyAsync(HttpContext httpContext, CandidateSet candidates)
    {
        // An error page runs within a request that has already used its key.
        var isErrorPage = httpContext.Features.Get<IExceptionHandlerFeature>() is not null
            || httpContext.Features.Get<IStatusCodeReExecuteFeature>() is not null;
        if (isErrorPage || IsSafe(httpContext.Request.Method))
        {
            return Task.CompletedTask;
        }

        for (var i = 0; i < candidates.Count; i++)
        {
            if (candidates.IsValidCandidate(i) && candidates[i].Endpoint is { } endpoint)
            {
                candidates.ReplaceEndpoint(i, _wrapped.GetValue(endpoint, Wrap), candidates[i].Values);
            }
        }

        return Task.CompletedTask;
    }

    private static Endpoint Wrap(Endpoint endpoint)
    {
        if (OptionsOf(endpoint.Metadata) is not { } options || endpoint.RequestDelegate is not { } next)
        {
            return endpoint;
        }

        options.Validate();
        if (endpoint is RouteEndpoint route)
        {
            return new RouteEndpoint(RunAsync, route.RoutePattern, route.Order, route.Metadata, route.DisplayName);
        }

        // The endpoints of dynamic and fallback routes have no pattern.
        return new Endpoint(RunAsync, endpoint.Metadata, endpoint.DisplayName);

        Task RunAsync(HttpContext context)
        {
            var request = context.RequestServices.GetRequiredService<IdempotentRequest>();
            return request.RunAsync(context, next, options);
        }
    }
}
