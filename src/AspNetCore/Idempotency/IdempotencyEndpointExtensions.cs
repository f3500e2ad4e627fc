using AspireRedis.AspNetCore.Idempotency;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Microsoft.AspNetCore.Builder;

/// <summary>Provides extension methods that make endpoints safe to repeat.</summary>
public static class IdempotencyEndpointExtensions
{
    /// <summary>Requires the header <c>Idempotency-Key</c>, and gives each repeated request the response of the first.</summary>
    /// <remarks>
    /// <para>
    /// This follows the IETF draft "The Idempotency-Key HTTP Header Field". A request with a known key but another method, URL or body gets
    /// status 422. A concurrent request waits, or gets 409. GET, HEAD and OPTIONS requests are not affected. A request that is rejected
    /// with status 400 or 415 before any transaction does not use up its key.
    /// </para>
    /// <para>
    /// A response with status 408, 429, or 500 and above is not stored, and neither is one above 1 MB. After such a response or a crash,
    /// the endpoint runs again, but each of its transactions commits only once. The endpoint also finishes if its client disconnects.
    /// </para>
    /// </remarks>
    /// <param name="builder">The endpoint or group. It uses the first deployment that <c>AddRedisCoordination</c> has added.</param>
    /// <param name="configure">Configures the options; null for the defaults.</param>
    /// <exception cref="ArgumentOutOfRangeException">An option is out of range.</exception>
    public static TBuilder RequireIdempotencyKey<TBuilder>(this TBuilder builder, Action<IdempotencyOptions>? configure = null)
        where TBuilder : IEndpointConventionBuilder
    {
        ArgumentNullException.ThrowIfNull(builder);
        var options = new IdempotencyOptions();
        configure?.Invoke(options);
        options.Validate();
        builder.Add(endpoint => endpoint.Metadata.Add(options));
        builder.Finally(endpoint =>
        {
            // If both a group and its endpoint call this method, the endpoint's options apply.
            if (endpoint.RequestDelegate is { } next && endpoint.Metadata.OfType<IdempotencyOptions>().Last() == options)
            {
                endpoint.RequestDelegate = context => IsSafe(context.Request.Method) ? next(context)
                    : context.RequestServices.GetRequiredService<IdempotentRequests>().InvokeAsync(context, next, options);
            }
        });
        return builder;
    }

    private static bool IsSafe(string method) => HttpMethods.IsGet(method) || HttpMethods.IsHead(method) || HttpMethods.IsOptions(method);
}
