using System.ComponentModel.DataAnnotations;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.ServiceDefaults;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.AspNetCore.Mvc;

namespace AspireRedis.Orders.Placing;

/// <summary>Handles <c>POST /orders</c>.</summary>
internal static class OrderPlacement
{
    public static void MapOrderPlacement(this IEndpointRouteBuilder routes)
        => routes.MapPost("/orders", PlaceAsync).AllowAnonymous().RequireRateLimiting("orders")
            // Refusals are kept only briefly. Otherwise, anyone could fill Redis with them.
            .RequireIdempotencyKey(key =>
            {
                key.IsOptional = true;
                key.ErrorRetentionPeriod = TimeSpan.FromMinutes(2);
                // After a failover, a client repeats its request in the other region.
                key.IgnoreHost = true;
                key.Caller = UserIdOfAsync;
            })
            .WithTags("Orders").WithSummary("Places an order.")
            .WithDescription("After a 503, repeat the request with the same Idempotency-Key. All requests with this key create one order. "
                + "If an expectedPrice is outdated, the response is 409 with the current prices. "
                + "With the header 'Durability: region', the response waits until the standby region has the order.");

    private static async Task<Results<CommitResult<Results<Created<PlacedOrder>, ProblemHttpResult>>, ProblemHttpResult>> PlaceAsync(
        PlaceOrderRequest body,
        [FromHeader(Name = "Durability"), AllowedValues(null, "region", ErrorMessage = "Durability must be 'region' if it is present.")]
        string? durability,
        HttpContext http, IIdempotentRequest request, InventoryClient inventory, IRedisStore store, TimeProvider clock)
    {
        if (http.User.CustomerId() is { } customer && customer != body.UserId)
        {
            return TypedResults.Problem("The userId does not match the customer in the token.", statusCode: StatusCodes.Status403Forbidden);
        }
        var orderId = request.Id;
        var options = new TransactionOptions { Durability = durability is null ? null : Durability.Region };
        var level = options.Durability ?? await store.GetDefaultDurabilityAsync();

        // 1. This read fails before any item is reserved if the servers lack the requested durability.
        if (durability is not null)
        {
            await store.TransactAsync(tx => tx.GetAsync<Order>(orderId), options);
        }

        // 2. Inventory.Api reserves all items or none. If this request fails afterwards, a timer returns them.
        var (reservation, refusal) = await inventory.ReserveAsync(orderId, new ReservationRequest(
            [.. body.Lines.Select(line => new ReservationLine(line.Sku, line.Quantity!.Value, line.ExpectedPrice))], http.CallerId()));
        if (reservation is null)
        {
            return TypedResults.Problem(refusal!);
        }

        // 3. The final commit stores the order and the response, and publishes the order's event.
        var order = new Order(orderId, body.UserId, reservation.Lines, [new(OrderStatus.Placed, clock.GetUtcNow())]);
        var placed = new PlacedOrder(orderId, OrderStatus.Placed, order.Total, $"{level}".ToLowerInvariant());
        return await request.CommitAsync<Results<Created<PlacedOrder>, ProblemHttpResult>>(async tx =>
        {
            if (await OrderStore.TryPlaceAsync(tx, order, new Recipient(body.Email)))
            {
                return TypedResults.Created($"/orders/{orderId}", placed);
            }
            return TypedResults.Problem(
                "The reservation has ended, and the items are back in stock. Order again with a new idempotency key.",
                statusCode: StatusCodes.Status409Conflict, title: "Reservation has ended", type: ProblemTypes.ReservationEnded);
        }, options);
    }

    /// <summary>Gives each customer separate idempotency keys. Guests have no token, so their id comes from the body.</summary>
    private static async ValueTask<string?> UserIdOfAsync(HttpContext http)
    {
        try
        {
            return (await JsonSerializer.DeserializeAsync<PlaceOrderRequest>(http.Request.Body, JsonSerializerOptions.Web))?.UserId;
        }
        catch (JsonException)
        {
            // The endpoint explains the error.
            return null;
        }
    }
}
