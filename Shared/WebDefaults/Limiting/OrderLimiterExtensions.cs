using AspireRedis.Coordination;

namespace AspireRedis.WebDefaults;

/// <summary>Protects an endpoint for orders against overload.</summary>
public static class OrderLimiterExtensions
{
    /// <summary>Adds the <see cref="OrderLimiter"/>, and its health check <c>order-queue</c>.</summary>
    public static void AddOrderLimiter(this IServiceCollection services)
    {
        services.AddOptions<OrderLimiterOptions>()
            .BindSettings("Orders")
            .ValidateDataAnnotations()
            .ValidateOnStart();
        services.AddSingleton<OrderLimiter>();
        services.AddScoped<CustomerConnection>();
        services.AddHealthChecks().AddCheck<OrderLimiter>("order-queue");
    }

    /// <summary>Adds the middleware. Call it after <c>UseRateLimiter</c>, so that a flood from one client fills no queue.</summary>
    public static void UseOrderLimiter(this IApplicationBuilder app) => app.UseMiddleware<OrderLimiterMiddleware>();

    /// <summary>Lets requests wait while this instance places too many orders. If the wait is too long, they get status 503.</summary>
    /// <typeparam name="TBody">The JSON body of the request.</typeparam>
    /// <param name="endpoint">The endpoint. It must answer a new order with status 201.</param>
    /// <param name="findSkus">Returns the products in a body that has not been validated yet.</param>
    public static RouteHandlerBuilder LimitConcurrentOrders<TBody>(
        this RouteHandlerBuilder endpoint,
        Func<TBody, IEnumerable<string>> findSkus)
        where TBody : class
    {
        return endpoint.WithMetadata(new LimitedEndpoint(typeof(TBody), body => findSkus((TBody)body)));
    }
}
