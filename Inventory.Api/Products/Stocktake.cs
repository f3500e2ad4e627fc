using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Products;

/// <summary>Holds a product's lock as if its items were being counted. The flash sale begins with this, so that its buyers queue.</summary>
internal static class Stocktake
{
    private static readonly TimeSpan s_countingTime = TimeSpan.FromSeconds(5);

    public static void Map(IEndpointRouteBuilder routes)
    {
        routes.MapPost("/products/{sku}/stocktake", TakeStockAsync)
            .RequireAuthorization(Policies.Services)
            .ProducesProblem(StatusCodes.Status404NotFound)
            .WithSummary("Holds a product's lock for 5 seconds, as if its items were being counted. Orders for the product must wait.")
            .WithDescription(ProductEndpoints.ForServices);
    }

    private static async Task<Results<Ok<ProductView>, ProblemHttpResult>> TakeStockAsync(
        string sku,
        IRedisStore store,
        ILeaseProvider leases,
        ShopPartitions partitions,
        CancellationToken cancellationToken)
    {
        if (await store.FindProductAsync(sku, cancellationToken) is null)
        {
            return ProductEndpoints.UnknownSku(sku);
        }

        // Counting is no transaction, so this method acquires the lock itself. Stock.ReserveAsync names the same lock, and waits.
        var name = partitions.StockLockOf(sku);
        await using var lease = await leases.AcquireAsync(name, cancellationToken: cancellationToken);
        await Task.Delay(s_countingTime, cancellationToken);
        var product = await store.GetAsync<Product>(sku, cancellationToken);
        return TypedResults.Ok(product!.ToView());
    }
}
