using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Mvc.Filters;

namespace AspireRedis.Coordination;

/// <summary>Applies <c>RequireIdempotencyKey</c> to a controller, an action or an endpoint.</summary>
/// <remarks>
/// It overrides the options of a group. Without <c>AddRedisCoordination</c>, an action throws. A minimal endpoint
/// cannot detect that, so prefer the method there.
/// </remarks>
[SuppressMessage("Design", "CA1033", Justification = "Only MVC calls the filter.")]
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Method)]
public class RequireIdempotencyKeyAttribute : Attribute, IAuthorizationFilter
{
    /// <inheritdoc cref="IdempotencyOptions.IsOptional"/>
    public bool IsOptional
    {
        get => Options.IsOptional;
        set => Options.IsOptional = value;
    }

    /// <summary>
    /// Gets or sets the class of the <c>DbContext</c> in which the endpoint makes its final commit. It must have an inbox.
    /// The default is null, for a final commit in Redis.
    /// </summary>
    public Type? Database
    {
        get => Options.Database;
        set => Options.Database = value;
    }

    /// <summary>Gets all options. Change them in the constructor of a derived attribute.</summary>
    protected internal IdempotencyOptions Options { get; } = new();

    void IAuthorizationFilter.OnAuthorization(AuthorizationFilterContext context)
        => IdempotencyEndpointExtensions.ThrowIfRedisIsMissing(context.HttpContext.RequestServices);
}
