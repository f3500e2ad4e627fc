using System.ComponentModel;
using System.ComponentModel.DataAnnotations;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Mvc;

namespace AspireRedis.Orders.Placing;

/// <summary>Handles <c>POST /orders</c>, and passes the order to <see cref="OrderPlacement"/>.</summary>
/// <remarks>
/// A request first passes the limits for its client and for this instance. It then claims its idempotency key, from which the order id
/// is derived. Filters check the body and the customer.
/// </remarks>
internal static class PlaceOrderEndpoint
{
    private const string DurabilityHeader = "Durability";

    public static void MapPlaceOrder(this IEndpointRouteBuilder routes)
    {
        var partitions = routes.ServiceProvider.GetRequiredService<ShopPartitions>();
        routes.MapPost("/orders", HandleAsync)
            .WithName("PlaceOrder")
            .AllowAnonymous()
            // The policy is in appsettings.json. Redis counts the requests of all instances together.
            .RequireRateLimiting("orders")
            .LimitConcurrentOrders<PlaceOrderRequest>(order => order.FindValidSkus())
            .RequireIdempotencyKey(key =>
            {
                key.IsOptional = true;
                key.ApplicationName = ShopService.Orders.User;
                key.Partitions = partitions.Orders;
                // Refusals are kept only briefly. Otherwise, anyone could fill Redis with them.
                key.ErrorRetentionPeriod = TimeSpan.FromMinutes(2);
                key.Caller = IdentifyAsync;
                // After a failover, a client repeats its request in the other region.
                key.IgnoreHost = true;
                key.Durability = http => ParseDurability(http.Request.Headers[DurabilityHeader]);
            })
            .AddEndpointFilter(CheckCustomerAsync)
            .Produces<PlacedOrder>(StatusCodes.Status201Created)
            .Produces<PlacedOrder>(StatusCodes.Status200OK)
            .ProducesProblem(StatusCodes.Status401Unauthorized)
            .ProducesProblem(StatusCodes.Status403Forbidden)
            .ProducesProblem(StatusCodes.Status404NotFound)
            .ProducesProblem(StatusCodes.Status410Gone)
            .ProducesProblem(StatusCodes.Status429TooManyRequests)
            .WithRequestExample(new { userId = "88", email = "anna@example.org", lines = new[] { new { sku = "chair", quantity = 1 } } })
            .WithTags("Orders")
            .WithSummary("Places an order.")
            .WithDescription("After a 503 or 504, repeat the request with the same Idempotency-Key. A key creates only one order. "
                + "A guest needs a random key with at least 32 characters. "
                + "After 24 hours, a repetition gets that order with status 200. "
                + "If an expectedPrice is outdated, the response is 409 with the current prices.");
    }

    private static async Task<IResult> HandleAsync(
        PlaceOrderRequest body,
        [FromHeader(Name = DurabilityHeader)]
        [Description("With 'region', the response waits until the standby region has the order.")]
        string? durability,
        HttpContext http,
        CustomerConnection connection,
        IIdempotentRequest idempotency,
        OrderPlacement placement,
        Pseudonyms pseudonyms)
    {
        var holder = pseudonyms.Of(http.CallerName());
        var order = new NewOrder(idempotency.Id, body, holder, ParseDurability(durability)) { CustomerLeft = connection.Closed };

        // The commit also stores the response, so a repeated request gets it again, and places no second order.
        return await placement.PlaceAsync(order, async change => await idempotency.CommitAsync(change));
    }

    private static Durability? ParseDurability(string? header) => header switch
    {
        null => null,
        "region" => Durability.Region,
        _ => throw new ValidationException("The header Durability must be 'region' if it is present."),
    };

    /// <summary>Lets guests order, and lets a customer who is signed in order only for that customer's own id.</summary>
    private static async ValueTask<object?> CheckCustomerAsync(EndpointFilterInvocationContext context, EndpointFilterDelegate next)
    {
        // If a token expires between two attempts, the second must not place the order again as a guest.
        var authentication = await context.HttpContext.AuthenticateAsync();
        if (authentication.Failure is not null)
        {
            return TypedResults.Challenge();
        }

        var customer = context.HttpContext.User.CustomerId();
        var body = context.GetArgument<PlaceOrderRequest>(0);
        if (customer is not null && customer != body.UserId)
        {
            return TypedResults.Problem(
                "The userId does not match the customer in the token.",
                statusCode: StatusCodes.Status403Forbidden);
        }
        return await next(context);
    }

    /// <summary>Gives each customer separate idempotency keys. Guests share theirs, so the library requires random keys.</summary>
    private static async ValueTask<string?> IdentifyAsync(HttpContext http)
    {
        var authentication = await http.AuthenticateAsync();
        if (authentication.Failure is null)
        {
            return http.User.CustomerId();
        }

        // An expired token must get 401 from the endpoint. As a guest, its customer could get 400 for a short idempotency key.
        var throwawayCaller = Guid.NewGuid().ToString();
        return throwawayCaller;
    }
}
