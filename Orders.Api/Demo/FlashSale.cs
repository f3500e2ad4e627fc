using System.ComponentModel.DataAnnotations;
using System.Diagnostics;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders.Placing;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;
using OpenTelemetry;

namespace AspireRedis.Orders.Demo;

/// <summary>The result for one buyer: either an order with its status, or the reason why it was refused.</summary>
internal sealed record Purchase(
    string? OrderId,
    decimal? Total,
    string? Refusal = null,
    bool IsOutOfStock = false,
    OrderStatus? Status = null);

/// <summary>
/// Simulates buyers who want one product at the same moment. The page cannot do this itself, because a browser opens at
/// most six connections to a host.
/// </summary>
internal sealed class FlashSale(
    OrderLimiter limiter,
    OrderPlacement placement,
    OrderStore orders,
    DemoInventoryClient inventory,
    IRedisStore store,
    ILeaseInspector leases,
    ShopPartitions partitions)
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_paymentTimeout = TimeSpan.FromSeconds(15);

    public static RouteHandlerBuilder Map(IEndpointRouteBuilder routes)
    {
        return routes.MapPost("/products/{sku}/flash-sale", HandleAsync)
            .WithTags("System")
            .ProducesProblem(StatusCodes.Status404NotFound)
            .WithSummary("Lets simulated buyers queue for a product during a stocktake of 5 seconds. Each orders one item.");
    }

    private static Task<Results<Ok<Purchase[]>, ProblemHttpResult>> HandleAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = Sku.Rule)] string sku,
        [Range(2, 200, ErrorMessage = "buyers must be from 2 to 200.")] int buyers,
        FlashSale sale,
        CancellationToken cancellationToken)
    {
        return sale.RunAsync(sku, buyers, cancellationToken);
    }

    private async Task<Results<Ok<Purchase[]>, ProblemHttpResult>> RunAsync(string sku, int buyers, CancellationToken cancellationToken)
    {
        if (await inventory.FindRefusalAsync(sku, cancellationToken) is { } refusal)
        {
            return TypedResults.Problem(refusal);
        }
        await inventory.RestockAsync(sku, cancellationToken);

        // An order holds the lock too briefly for a visible queue, so the buyers arrive while a stocktake holds it.
        var stocktake = inventory.TakeStockAsync(sku, cancellationToken);
        while (!stocktake.IsCompleted && !await IsLockedAsync(sku, cancellationToken))
        {
            await Task.Delay(s_pollInterval, cancellationToken);
        }
        var purchases = await Task.WhenAll(Enumerable.Range(1, buyers).Select(number => BuyAsync(sku, $"buyer-{number}")));
        await stocktake;
        return TypedResults.Ok(await Task.WhenAll(purchases.Select(purchase => AwaitPaymentAsync(purchase, cancellationToken))));
    }

    /// <summary>Waits for the first answer of the payment gateway, because a buyer whose payment is declined gets nothing.</summary>
    private async Task<Purchase> AwaitPaymentAsync(Purchase purchase, CancellationToken cancellationToken)
    {
        // These reads would add many spans to the trace of the sale.
        using var suppressed = SuppressInstrumentationScope.Begin();
        var start = Stopwatch.GetTimestamp();
        while (purchase.Status == OrderStatus.Placed && Stopwatch.GetElapsedTime(start) < s_paymentTimeout)
        {
            await Task.Delay(s_pollInterval, cancellationToken);
            var order = await orders.FindAsync(purchase.OrderId!, cancellationToken);
            purchase = purchase with { Status = order?.Status };
        }
        return purchase;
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
        var request = new PlaceOrderRequest(buyer, $"{buyer}@example.org", [new(sku, Quantity: 1)]);
        var order = new NewOrder(Guid.NewGuid().ToString("N"), request, Holder: buyer);

        var response = OrderLimiter.Refusal;
        await limiter.TryRunAsync([sku], PlaceAsync, CancellationToken.None);
        if (response is Created<PlacedOrder> { Value: { } placed })
        {
            return new Purchase(placed.OrderId, placed.Total, Status: placed.Status);
        }
        var refusal = ((ProblemHttpResult)response).ProblemDetails;
        return new Purchase(OrderId: null, Total: null, refusal.Detail, refusal.Type == ProblemTypes.OutOfStock);

        async Task<bool> PlaceAsync()
        {
            response = await placement.PlaceAsync(order, change => store.TransactAsync(change));
            return response is Created<PlacedOrder>;
        }
    }
}
