using AspireRedis.Contracts;
using AspireRedis.ServiceDefaults;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Placing;

/// <summary>Runs each step of <see cref="OrderPlacement"/> with an order that cannot be placed.</summary>
internal sealed class OrderWarmUp(InventoryClient inventory, OrderStore orders, IOptions<OrderOptions> options, TimeProvider clock)
    : IWarmUp
{
    public async Task WarmUpAsync(WarmUp warmUp, CancellationToken cancellationToken)
    {
        // No product has this random SKU, so Inventory.Api rejects the order.
        var id = OrderId.New();
        var request = new PlaceOrderRequest("warm-up", "warm-up@example.org", [new PlaceOrderLine(Sku: id, Quantity: 1)]);
        // Checks first that Inventory.Api responds. Otherwise, the request below would log a failed order and delay a shutdown.
        await inventory.ReserveAsync(id, request.Lines, cancellationToken);
        await warmUp.SendAsync(HttpMethods.Post, "/orders", request, cancellationToken);

        using var json = JsonContent.Create(new Reservation(id, [new OrderedLine(id, 1, 1)], []));
        var order = Order.From(request, (await json.ReadFromJsonAsync<Reservation>(cancellationToken))!, clock.GetUtcNow());
        await warmUp.RespondAsync(OrderPlacement.Created(order, options.Value.Durability));
        // This idempotency key does not exist, so the order is not stored.
        await orders.PlaceAsync(order, $"idempotency:{{{id}}}", [], options.Value.Durability, cancellationToken);
        await orders.FindPlacedAsync(id, options.Value.Durability, cancellationToken);
    }
}
