using System.ComponentModel.DataAnnotations;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders.Placing;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Orders.Demo;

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

    // Long enough for a failover, and shorter than the timeout of the request.
    private static readonly TimeSpan s_maxDuration = TimeSpan.FromSeconds(45);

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

    private async Task<Results<Ok<Purchase[]>, ProblemHttpResult>> RunAsync(string sku, int count, CancellationToken cancellationToken)
    {
        if (await inventory.FindRefusalAsync(sku, cancellationToken) is { } refusal)
        {
            return TypedResults.Problem(refusal);
        }
        await inventory.RestockAsync(sku, cancellationToken);

        using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        ending.CancelAfter(s_maxDuration);

        // An order holds the lock too briefly for a visible queue, so the buyers arrive while a stocktake holds it.
        var stocktake = TakeStockAsync(sku, ending.Token);
        while (!stocktake.IsCompleted && !await IsLockedAsync(sku, cancellationToken))
        {
            await Task.Delay(s_pollInterval, cancellationToken);
        }

        var buyers = Enumerable.Range(0, count).Select(_ => new SimulatedBuyer(limiter, placement, orders, store)).ToList();
        var purchases = buyers.Select((buyer, index) => buyer.BuyAsync(sku, $"buyer-{index + 1}", ending.Token));
        try
        {
            await Task.WhenAll([stocktake, .. purchases]).WaitAsync(ending.Token);
        }
        catch (OperationCanceledException) when (ending.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            // The outage has lasted too long. The response still has each result that is known.
        }
        return TypedResults.Ok(buyers.Select(buyer => buyer.Result).ToArray());
    }

    private async Task TakeStockAsync(string sku, CancellationToken cancellationToken)
    {
        try
        {
            await inventory.TakeStockAsync(sku, cancellationToken);
        }
        catch (Exception e) when (SimulatedBuyer.IsOutage(e))
        {
            // The buyers do not need the stocktake.
        }
    }

    private async Task<bool> IsLockedAsync(string sku, CancellationToken cancellationToken)
    {
        try
        {
            var status = await leases.DescribeAsync(partitions.StockLockOf(sku), cancellationToken);
            return status.Holder is not null;
        }
        catch (Exception e) when (SimulatedBuyer.IsOutage(e))
        {
            return false;
        }
    }
}
