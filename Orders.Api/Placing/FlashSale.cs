using System.ComponentModel.DataAnnotations;
using System.Diagnostics;
using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Orders.Placing;

/// <summary>The result for one buyer: either an order, or the reason why it was refused.</summary>
internal sealed record Purchase(string? OrderId, decimal? Total, string? Refusal = null, bool IsOutOfStock = false);

/// <summary>
/// Simulates buyers who want one product at the same moment. The page cannot do this itself, because a browser opens at
/// most six connections to a host.
/// </summary>
internal sealed class FlashSale(
    InventoryClient inventory,
    IRedisStore store,
    ILeaseInspector leases,
    ShopPartitions partitions,
    TimeProvider clock)
{
    public static RouteHandlerBuilder Map(IEndpointRouteBuilder routes)
    {
        return routes.MapPost("/products/{sku}/flash-sale", HandleAsync)
            .WithTags("System")
            .WithSummary("Lets simulated buyers queue for a product during a stocktake of 5 seconds. Each orders one item.");
    }

    private static Task<Purchase[]> HandleAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = Sku.Rule)] string sku,
        [Range(2, 200, ErrorMessage = "buyers must be from 2 to 200.")] int buyers,
        FlashSale sale,
        CancellationToken cancellationToken)
    {
        return sale.RunAsync(sku, buyers, cancellationToken);
    }

    private async Task<Purchase[]> RunAsync(string sku, int buyers, CancellationToken cancellationToken)
    {
        await inventory.RestockAsync(sku, cancellationToken);

        // An order holds the lock too briefly for a visible queue, so the buyers arrive while a stocktake holds it.
        var stocktake = inventory.TakeStockAsync(sku, cancellationToken);
        while (!stocktake.IsCompleted && !await IsLockedAsync(sku, cancellationToken))
        {
            await Task.Delay(TimeSpan.FromMilliseconds(100), cancellationToken);
        }
        var purchases = await Task.WhenAll(Enumerable.Range(1, buyers).Select(number => BuyAsync(sku, $"buyer-{number}")));
        await stocktake;
        return purchases;
    }

    private async Task<bool> IsLockedAsync(string sku, CancellationToken cancellationToken)
    {
        var status = await leases.DescribeAsync(partitions.StockLockOf(sku), cancellationToken);
        return status.Holder is not null;
    }

    private async Task<Purchase> BuyAsync(string sku, string buyer)
    {
        // Each order gets its own trace.
        Activity.Current = null;
        using var span = Tracing.Source.StartActivity("order in a flash sale");
        var orderId = Guid.NewGuid().ToString("N");
        var answer = await inventory.ReserveAsync(orderId, new ReservationRequest([new(sku, Quantity: 1)], buyer));
        if (answer.Refusal is { } refusal)
        {
            return new Purchase(OrderId: null, Total: null, refusal.Detail, refusal.Type == ProblemTypes.OutOfStock);
        }
        var order = new Order(orderId, buyer, answer.Reservation!.Lines, [new(OrderStatus.Placed, clock.GetUtcNow())]);
        await store.WriteAsync(tx => OrderStore.Place(tx, order, new Recipient($"{buyer}@example.org")));
        return new Purchase(orderId, order.Total);
    }
}
