using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Sales;

/// <summary>The number of items of a product that were sold in this month and the 12 months before it.</summary>
internal sealed record SalesView(string Sku, long UnitsSold);

/// <summary>Maps the endpoints for the sales figures.</summary>
internal static class SalesEndpoints
{
    public static void MapSales(this IEndpointRouteBuilder routes)
    {
        var sales = routes.MapGroup("").WithTags("Products").WithParameterExample("sku", ProductEndpoints.ExampleSku);
        sales.MapGet("/products/{sku}/sales", GetAsync)
            .AllowAnonymous()
            .WithSummary("Returns the number of items that were sold in this month and the 12 months before it.");
        sales.MapPost("/sales/rebuild", RebuildAsync)
            .RequireAuthorization(Policies.Operators)
            .WithSummary("Counts all sold items again from the events. Until that has finished, requests for the figures wait.");
    }

    private static async Task<Results<Ok<SalesView>, ProblemHttpResult>> GetAsync(
        string sku,
        IRedisStore store,
        TimeProvider clock,
        CancellationToken cancellationToken)
    {
        // A withdrawn product still has its figures.
        if (!Sku.IsValid(sku) || await store.GetAsync<Product>(sku, cancellationToken) is null)
        {
            return ProductEndpoints.UnknownSku(sku);
        }
        var sales = await store.GetAsync<ProductSales>(sku, cancellationToken);
        sales ??= ProductSales.None;
        return TypedResults.Ok(new SalesView(sku, sales.CountRecentUnits(clock.GetUtcNow())));
    }

    private static async Task<Accepted> RebuildAsync(
        IRedisStore store,
        IConsumerGroups groups,
        IProjections projections,
        TimeProvider clock,
        CancellationToken cancellationToken)
    {
        await EarlierSales.MigrateAsync(store, groups, Months.Of(clock.GetUtcNow()), cancellationToken);
        await projections.RebuildAsync<ProductSales>(cancellationToken);
        return TypedResults.Accepted((string?)null);
    }
}
