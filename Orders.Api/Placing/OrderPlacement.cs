using System.ComponentModel.DataAnnotations;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.ServiceDefaults;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Mvc;

namespace AspireRedis.Orders.Placing;

/// <summary>Handles <c>POST /orders</c>.</summary>
internal static class OrderPlacement
{
    public static void MapOrderPlacement(this IEndpointRouteBuilder routes, ShopPartitions partitions)
    {
        routes.MapPost("/orders", PlaceAsync)
            .AllowAnonymous()
            .RequireRateLimiting("orders")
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
            })
            .Produces<PlacedOrder>(StatusCodes.Status201Created)
            .Produces<PlacedOrder>(StatusCodes.Status200OK)
            .ProducesProblem(StatusCodes.Status410Gone)
            .WithTags("Orders")
            .WithSummary("Places an order.")
            .WithDescription("After a 503 or 504, repeat the request with the same Idempotency-Key. A key creates only one order. "
                + "A guest needs a random key with at least 32 characters. "
                + "After 24 hours, a repetition gets that order with status 200. "
                + "If an expectedPrice is outdated, the response is 409 with the current prices. "
                + "With the header 'Durability: region', the response waits until the standby region has the order.");
    }

    private static async Task<IResult> PlaceAsync(
        PlaceOrderRequest body,
        [FromHeader(Name = "Durability")]
        [AllowedValues(null, "region", ErrorMessage = "Durability must be 'region' if it is present.")]
        string? durability,
        HttpContext http,
        IIdempotentRequest request,
        InventoryClient inventory,
        IRedisStore store,
        TimeProvider clock)
    {
        // If a token expires between two attempts, the second must not place the order again as a guest.
        var authentication = await http.AuthenticateAsync();
        if (authentication.Failure is not null)
        {
            return TypedResults.Challenge();
        }
        var customer = http.User.CustomerId();
        if (customer is not null && customer != body.UserId)
        {
            return TypedResults.Problem(
                "The userId does not match the customer in the token.",
                statusCode: StatusCodes.Status403Forbidden);
        }

        // 1. If the servers lack the requested durability, this read fails before the request has left anything in Redis.
        var options = new TransactionOptions();
        if (durability is not null)
        {
            options.Durability = Durability.Region;
            await store.TransactAsync(tx => tx.GetAsync<Order>("any"), options);
        }

        // 2. A repeated request keeps its id even after its idempotency key has expired. It must not reserve the items again.
        var orderId = request.Id;
        var level = options.Durability ?? await store.GetDefaultDurabilityAsync();
        if (await store.GetAsync<Order>(orderId) is not null)
        {
            return await request.CommitAsync(tx => FindEarlierAsync(tx, orderId, level), options);
        }

        // 3. Inventory.Api reserves all items or none. If this request fails afterwards, a timer returns them to stock.
        var reservation = new ReservationRequest(body.Lines, Holder: http.CallerId());
        var answer = await inventory.ReserveAsync(orderId, reservation);
        if (answer.Reservation is null)
        {
            return TypedResults.Problem(answer.Refusal!);
        }

        // 4. The final commit stores the order and the response, and publishes the order's event.
        var firstStep = new OrderStep(OrderStatus.Placed, clock.GetUtcNow());
        var order = new Order(orderId, body.UserId, answer.Reservation.Lines, [firstStep]);
        return await request.CommitAsync(tx => CommitAsync(tx, order, body.Email, level), options);
    }

    private static async Task<IResult> CommitAsync(IRedisTransaction tx, Order order, string email, Durability level)
    {
        if (await tx.GetAsync<Order>(order.OrderId) is { } earlier)
        {
            return RespondWithEarlier(earlier, level);
        }
        OrderStore.Place(tx, order, new Recipient(email));
        return TypedResults.Created($"/orders/{order.OrderId}", Describe(order, level));
    }

    private static async Task<IResult> FindEarlierAsync(IRedisTransaction tx, string orderId, Durability level)
    {
        if (await tx.GetAsync<Order>(orderId) is { } earlier)
        {
            return RespondWithEarlier(earlier, level);
        }
        // A failover has undone the commit of a simultaneous duplicate.
        return TypedResults.Problem("Repeat the request.", statusCode: StatusCodes.Status503ServiceUnavailable);
    }

    private static IResult RespondWithEarlier(Order order, Durability level)
    {
        if (order.UserId is not null)
        {
            return TypedResults.Ok(Describe(order, level));
        }
        if (order.WasPlaced)
        {
            return TypedResults.Problem(
                "This request has already placed an order, which has since been deleted.",
                statusCode: StatusCodes.Status410Gone);
        }
        return TypedResults.Problem(
            "The reservation has ended, and the items are back in stock. Order again with a new idempotency key.",
            statusCode: StatusCodes.Status409Conflict,
            title: "Reservation has ended",
            type: ProblemTypes.ReservationEnded);
    }

    private static PlacedOrder Describe(Order order, Durability level)
    {
        var durability = level.ToString().ToLowerInvariant();
        return new PlacedOrder(order.OrderId, order.Status, order.Total, durability);
    }

    /// <summary>Gives each customer separate idempotency keys. Guests share theirs, so the library requires random keys.</summary>
    private static async ValueTask<string?> IdentifyAsync(HttpContext http)
    {
        // A customer whose token has expired must get status 401 from the endpoint, even with a short key.
        var authentication = await http.AuthenticateAsync();
        return authentication.Failure is null ? http.User.CustomerId() : Guid.NewGuid().ToString();
    }
}
