using AspireRedis.Coordination;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;

namespace Microsoft.AspNetCore.Builder;

/// <summary>Provides extension methods that make endpoints safe to repeat.</summary>
public static class IdempotencyEndpointExtensions
{
    /// <summary>
    /// Requires the header <c>Idempotency-Key</c>, and gives each repeated request the response of the first.
    /// </summary>
    /// <remarks>
    /// This follows the IETF draft "The Idempotency-Key HTTP Header Field"; see docs/guides/requests.md. The endpoint makes
    /// its changes in the final commit of <see cref="IIdempotentRequest"/>, in Redis. For a commit in SQL, name the context:
    /// <c>RequireIdempotencyKey&lt;Shop&gt;()</c>. GET, HEAD and OPTIONS requests are not affected.
    /// </remarks>
    /// <param name="builder">
    /// The endpoint or group. It uses the first deployment that <c>AddRedisCoordination</c> has added.
    /// </param>
    /// <param name="configure">
    /// Configures the options; null for the defaults. They replace the options of a route group.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException">An option is out of range.</exception>
    public static TBuilder RequireIdempotencyKey<TBuilder>(
        this TBuilder builder,
        Action<IdempotencyOptions>? configure = null)
        where TBuilder : IEndpointConventionBuilder
    {
        ArgumentNullException.ThrowIfNull(builder);
        var options = new IdempotencyOptions();
        configure?.Invoke(options);
        options.Validate();
        builder.Add(endpoint =>
        {
            ThrowIfRedisIsMissing(endpoint.ApplicationServices);
            endpoint.Metadata.Add(options);
        });
        return builder;
    }

    /// <summary>
    /// Requires the header <c>Idempotency-Key</c> for an endpoint that makes its final commit in SQL, and gives each
    /// repeated request the response of the first.
    /// </summary>
    /// <remarks>A final commit in Redis or in another context then throws. See docs/guides/sql.md.</remarks>
    /// <typeparam name="TContext">The <c>DbContext</c> that was passed to <c>AddOutboxAndInbox</c>.</typeparam>
    /// <param name="builder">The endpoint or group.</param>
    /// <param name="configure">
    /// Configures the options; null for the defaults. They replace the options of a route group.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException">An option is out of range.</exception>
    public static IEndpointConventionBuilder RequireIdempotencyKey<TContext>(
        this IEndpointConventionBuilder builder,
        Action<IdempotencyOptions>? configure = null)
        where TContext : class, IAsyncDisposable
        => RequireKeyInSql(builder, typeof(TContext), configure);

    /// <inheritdoc cref="RequireIdempotencyKey{TContext}(IEndpointConventionBuilder, Action{IdempotencyOptions}?)"/>
    public static RouteHandlerBuilder RequireIdempotencyKey<TContext>(
        this RouteHandlerBuilder builder,
        Action<IdempotencyOptions>? configure = null)
        where TContext : class, IAsyncDisposable
        => RequireKeyInSql(builder, typeof(TContext), configure);

    /// <inheritdoc cref="RequireIdempotencyKey{TContext}(IEndpointConventionBuilder, Action{IdempotencyOptions}?)"/>
    public static RouteGroupBuilder RequireIdempotencyKey<TContext>(
        this RouteGroupBuilder builder,
        Action<IdempotencyOptions>? configure = null)
        where TContext : class, IAsyncDisposable
        => RequireKeyInSql(builder, typeof(TContext), configure);

    internal static void ThrowIfRedisIsMissing(IServiceProvider services)
    {
        var registrations = services.GetService<IServiceProviderIsService>();
        if (registrations is not null && !registrations.IsService(typeof(IIdempotentRequest)))
        {
            throw new InvalidOperationException(
                "RequireIdempotencyKey needs Redis. Call AddRedisCoordination on the host builder.");
        }
    }

    private static TBuilder RequireKeyInSql<TBuilder>(TBuilder builder, Type database, Action<IdempotencyOptions>? configure)
        where TBuilder : IEndpointConventionBuilder
    {
        return builder.RequireIdempotencyKey(options =>
        {
            options.Database = database;
            configure?.Invoke(options);
        });
    }
}
