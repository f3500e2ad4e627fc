using System.ComponentModel.DataAnnotations;
using System.Security.Claims;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Regions;
using AspireRedis.ServiceDefaults;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Placing;

/// <summary>Handles <c>POST /orders</c>.</summary>
internal sealed class OrderPlacement(
    IdempotencyKeys keys, InventoryClient inventory, OrderStore orders, IOptions<OrderOptions> options, TimeProvider clock,
    ILogger<OrderPlacement> logger, RegionOptions? regions = null)
{
    // More than two failovers during one request are very unlikely.
    private const int MaxAttempts = 3;

    public static void Map(IEndpointRouteBuilder routes)
        => routes.MapPost("/orders", (
                PlaceOrderRequest request,
                [FromHeader(Name = "Idempotency-Key"),
                 StringLength(255, MinimumLength = 1, ErrorMessage = "An idempotency key has 1 to 255 characters."),
                 RegularExpression("[^,]*", ErrorMessage = "Send only one Idempotency-Key header, with a value without commas.")]
                string? idempotencyKey,
                [FromHeader(Name = "Durability"),
                 AllowedValues(null, "region", ErrorMessage = "Durability must be 'region' if it is present.")]
                string? durability,
                ClaimsPrincipal user, OrderPlacement placement, CancellationToken cancellationToken)
                => placement.PlaceAsync(request, idempotencyKey, durability, user, cancellationToken))
            .AllowAnonymous().RequireRateLimiting("orders").WithTags("Orders").WithSummary("Places an order.")
            .WithDescription("After a 503, repeat the request with the same Idempotency-Key. All requests with this key create one order. "
                + "If an expectedPrice is outdated, the response is 409 with the current prices. "
                + "With the header 'Durability: region', the response waits until the standby region has the order.");

    public async Task<Results<Created<PlacedOrder>, ProblemHttpResult>> PlaceAsync(
        PlaceOrderRequest request, string? idempotencyKey, string? durability, ClaimsPrincipal user, CancellationToken cancellationToken)
    {
        if (user.CustomerId() is { } customer && customer != request.UserId)
        {
            return Refuse(StatusCodes.Status403Forbidden, null, "Forbidden", "The userId does not match the customer in the token.");
        }
        if (durability is not null && regions is not { Regions.Count: > 1 })
        {
            return Refuse(StatusCodes.Status422UnprocessableEntity, ProblemTypes.DurabilityNotSupported, "Durability not supported",
                "This shop has no standby region.");
        }
        var level = durability is null ? options.Value.Durability : Durability.Region;

        // 1. Repeated requests with the same key refer to the same order.
        var claim = await keys.ClaimAsync(request, idempotencyKey, OrderId.New(), waitForReplicas: false, cancellationToken);
        if (!claim.IsSameRequest)
        {
            return Refuse(StatusCodes.Status422UnprocessableEntity, ProblemTypes.IdempotencyKeyReused, "Idempotency key reused",
                "This idempotency key was already used for a request with different content. Use a new key for a new order.");
        }
        if (!claim.IsFirst && await orders.FindPlacedAsync(claim.OrderId, level, cancellationToken) is { } earlier)
        {
            return Created(earlier, level);
        }

        // From here on, the order is completed even if the client disconnects. Otherwise, items would stay reserved without an order.
        cancellationToken.ThrowIfCancellationRequested();
        for (var attempt = 1; attempt <= MaxAttempts; attempt++)
        {
            // 2. Inventory.Api reserves either all items or none.
            var (reservation, refusal) = await inventory.ReserveAsync(claim.OrderId, request.Lines, CancellationToken.None);
            if (reservation is null)
            {
                // During a failover, the refusal may come from a server that lacks the order of an earlier request with this key. Such a
                // server has no replicas, so this claim fails. Without it, the customer would get "out of stock" for an order that exists.
                claim = await keys.ClaimAsync(request, idempotencyKey, claim.OrderId, waitForReplicas: true, cancellationToken);
                return claim is { IsFirst: false, IsSameRequest: true }
                    && await orders.FindPlacedAsync(claim.OrderId, level, cancellationToken) is { } placed
                    ? Created(placed, level) : TypedResults.Problem(refusal!);
            }

            // 3. A single script stores the order and publishes its event. If the script fails, the reservation expires after a while.
            var order = Order.From(request, reservation, clock.GetUtcNow());
            switch (await orders.PlaceAsync(order, claim.Key, reservation.Receipts, level, CancellationToken.None))
            {
                case PlaceOutcome.Placed:
                    logger.LogDebug("Order {OrderId} was placed. Its total is {Total}.", order.OrderId, order.Total);
                    return Created(order, level);
                case PlaceOutcome.Existed:
                    return Created(order, level);
                case PlaceOutcome.Closed:
                    await inventory.ReturnAsync(order, CancellationToken.None);
                    return Refuse(StatusCodes.Status409Conflict, ProblemTypes.ReservationEnded, "Reservation has ended",
                        "The reservation has ended, and the items are back in stock. Order again with a new idempotency key.");
            }

            // A failover lost the reservation or the idempotency key, so both are written again.
            claim = await keys.ClaimAsync(request, idempotencyKey, claim.OrderId, waitForReplicas: false, CancellationToken.None);
        }
        return Refuse(StatusCodes.Status503ServiceUnavailable, null, "Failover", "A Redis failover is in progress. Try again.");
    }

    public static Created<PlacedOrder> Created(Order order, Durability level)
        => TypedResults.Created($"/orders/{order.OrderId}",
            new PlacedOrder(order.OrderId, OrderStatus.Placed, order.Total, level.ToString().ToLowerInvariant()));

    private static ProblemHttpResult Refuse(int status, string? type, string title, string detail)
        => TypedResults.Problem(detail, statusCode: status, title: title, type: type);
}
