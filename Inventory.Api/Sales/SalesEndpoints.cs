using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Sales;

/// <summary>
/// The number of items of a product that were sold. <c>Generation</c> increases each time the figures are rebuilt.
/// </summary>
internal sealed record SalesView(string Sku, long UnitsSold, long Generation);

/// <summary>Maps the endpoints for the sales figures.</summary>
internal static class SalesEndpoints
{
    public static void MapSales(this IEndpointRouteBuilder routes)
    {
        var sales = routes.MapGroup("").WithTags("Products");
        sales.MapGet("/products/{sku}/sales", GetAsync)
            .AllowAnonymous()
            .WithSummary("Returns the number of sold items.");
        sales.MapPost("/sales/rebuild", RebuildAsync)
            .RequireAuthorization(Policies.Operators)
            .WithSummary("Counts all sold items again from the events. Until that has finished, the numbers are too low.");
    }

    private static async Task<Results<Ok<SalesView>, ProblemHttpResult>> GetAsync(
        string sku,
        IRedisStore store,
        CancellationToken cancellationToken)
    {
        // A withdrawn product still has its figures.
        if (!Sku.IsValid(sku) || await store.GetAsync<Product>(sku, cancellationToken) is null)
        {
            return ProductEndpoints.UnknownSku(sku);
        }
        var sales = await store.GetAsync<ProductSales>(sku, cancellationToken);
        sales ??= ProductSales.None(generation: 0);
        return TypedResults.Ok(new SalesView(sku, sales.UnitsSold, sales.Generation));
    }

    private static async Task<Results<Accepted, ProblemHttpResult>> RebuildAsync(
        IConsumerGroups groups, CancellationToken cancellationToken)
    {
        try
        {
            await groups.RestartAsync(
                "events:items-sold",
                SalesProjection.Group,
                StartPosition.Beginning,
                cancellationToken);
            return TypedResults.Accepted((string?)null);
        }
        catch (InvalidOperationException e)
        {
            return TypedResults.Problem(
                e.Message,
                statusCode: StatusCodes.Status409Conflict,
                title: "Cannot rebuild",
                type: ProblemTypes.HistoryIncomplete);
        }
    }
}
