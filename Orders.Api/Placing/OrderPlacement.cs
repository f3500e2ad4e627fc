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
            .RequireIdempotencyKey(
                key => (key.IsOptional, key.ErrorRetentionPeriod, key.Caller) = (true, TimeSpan.FromMinutes(2), UserIdOfAsync))
            .WithTags("Orders").WithSummary("Places an order.")
            .WithDescription("After a 503, repeat the request with the same Idempotency-Key. All requests with this key create one order. "
                + "If an expectedPrice is outdated, the response is 409 with the current prices. "
                + "With the header 'Durability: region', the response waits until the standby region has the order.");

    private static async Task<Results<Created<PlacedOrder>, ProblemHttpResult>> PlaceAsync(
        PlaceOrderRequest request, [FromHeader(Name = "Idempotency-Key")] string? idempotencyKey,
        [FromHeader(Name = "Durability"), AllowedValues(null, "region", ErrorMessage = "Durability must be 'region' if it is present.")]
        string? durability,
        HttpContext http, IIdempotentRequests requests, InventoryClient inventory, OrderStore orders, IRedisStore store, TimeProvider clock)
    {
        if (http.User.CustomerId() is { } customer && customer != request.UserId)
        {
            return TypedResults.Problem("The userId does not match the customer in the token.", statusCode: StatusCodes.Status403Forbidden);
        }
        var (orderId, level) = (requests.CurrentId, durability is null ? await store.GetDefaultDurabilityAsync() : Durability.Region);

        // 1. An earlier attempt may have placed the order. This also fails early if the servers lack the requested durability.
        if ((idempotencyKey ?? durability) is not null
            && await store.TransactAsync(tx => tx.GetAsync<Order>(orderId), new() { Durability = level }) is { } earlier)
        {
            return earlier.UserId is null ? Ended() : Created(earlier);
        }

        // 2. Inventory.Api reserves all items or none. If this request fails afterwards, a timer returns them.
        var (reservation, refusal) = await inventory.ReserveAsync(orderId, new ReservationRequest(
            [.. request.Lines.Select(line => new ReservationLine(line.Sku, line.Quantity!.Value, line.ExpectedPrice))], http.CallerId()));
        if (reservation is null && requests.IsResumed)
        {
            // An earlier attempt may still be running. If it has not placed the order yet, the next call stores the order as cancelled,
            // so that the earlier attempt can no longer place it.
            await orders.ApplyAsync(orderId, new ReservationOverdue(orderId, request.Lines[0].Sku), http.RequestAborted);
            return await orders.FindAsync(orderId) is { } placed ? Created(placed) : TypedResults.Problem(refusal!);
        }
        if (reservation is null)
        {
            return TypedResults.Problem(refusal!);
        }

        // 3. One transaction stores the order and publishes its event.
        var order = new Order(orderId, request.UserId, reservation.Lines, [new(OrderStatus.Placed, clock.GetUtcNow())]);
        return await orders.PlaceAsync(order, new Recipient(request.Email), level) ? Created(order) : Ended();

        Created<PlacedOrder> Created(Order placed)
            => TypedResults.Created($"/orders/{orderId}", new PlacedOrder(orderId, OrderStatus.Placed, placed.Total, $"{level}".ToLowerInvariant()));

        static ProblemHttpResult Ended() => TypedResults.Problem(
            "The reservation has ended, and the items are back in stock. Order again with a new idempotency key.",
            statusCode: StatusCodes.Status409Conflict, title: "Reservation has ended", type: ProblemTypes.ReservationEnded);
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
