using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Mvc;

namespace AspireRedis.Orders.Placing;

/// <summary>Places the orders of <c>POST /orders</c> and of the flash sale.</summary>
internal sealed class OrderPlacement(InventoryClient inventory, IRedisStore store, TimeProvider clock)
{
    // For POST /orders, transactAsync is IIdempotentRequest.CommitAsync, which stores the response in the same transaction.
    public async Task<IResult> PlaceAsync(NewOrder wanted, RunOrderTransaction transactAsync)
    {
        var level = wanted.Durability ?? await store.GetDefaultDurabilityAsync();

        // 1. A repeated request keeps its id even after its idempotency key has expired. It must not reserve the items again.
        if (await store.GetAsync<Order>(wanted.Id) is not null)
        {
            // A transaction waits until the earlier order is durable, even if it only reads.
            return await transactAsync(tx => FindEarlierAsync(tx, wanted.Id, level));
        }

        // 2. Inventory.Api reserves all items or none. If this request fails afterwards, a job there returns them to stock.
        var items = new ReservationRequest(wanted.Request.Lines, wanted.Holder);
        var answer = await inventory.ReserveAsync(wanted.Id, items, wanted.CustomerLeft);
        return answer switch
        {
            Reservation reservation => await transactAsync(tx => StoreAsync(tx, wanted, reservation, level)),
            ProblemDetails refusal => TypedResults.Problem(refusal),
        };
    }

    private async Task<IResult> StoreAsync(IRedisTransaction tx, NewOrder wanted, Reservation reservation, Durability level)
    {
        if (await tx.GetAsync<Order>(wanted.Id) is { } earlier)
        {
            return RespondWithEarlier(earlier, level);
        }

        // 3. One transaction stores the order and publishes its event, so no crash can separate them. PaymentHandler gets the event.
        var request = wanted.Request;
        var order = new Order(wanted.Id, request.UserId, reservation.Lines, [new OrderStep(OrderStatus.Placed, clock.GetUtcNow())]);
        tx.Set(order.OrderId, order);
        tx.Set(order.OrderId, new Recipient(SendableEmailAttribute.ToAscii(request.Email)!));
        tx.Publish(new OrderPlaced(order.OrderId, request.UserId, order.Total));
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
        var isPlaceholder = order.UserId is null;
        if (!isPlaceholder)
        {
            return TypedResults.Ok(Describe(order, level));
        }

        // A placeholder stands for an order that was deleted, or for one whose reservation ended before it was placed.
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
}

/// <summary>An order that has yet to be placed.</summary>
/// <param name="Id">The order id, which is the same in each repetition of the request.</param>
/// <param name="Request">What the customer wants.</param>
/// <param name="Holder">The customer or network address whose quotas apply.</param>
/// <param name="Durability">The durability of the commit; null for the default.</param>
internal sealed record NewOrder(string Id, PlaceOrderRequest Request, string Holder, Durability? Durability = null)
{
    /// <summary>Gets the token that is cancelled when the customer disconnects. It stops only the retries of the reservation.</summary>
    public CancellationToken CustomerLeft { get; init; }
}

/// <summary>Runs the transaction that stores an order.</summary>
/// <remarks>
/// <c>POST /orders</c> uses <c>CommitAsync</c>, which also stores the response. The flash sale uses <c>TransactAsync</c>.
/// </remarks>
internal delegate Task<IResult> RunOrderTransaction(Func<IRedisTransaction, Task<IResult>> change);
