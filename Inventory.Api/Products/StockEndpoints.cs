using System.ComponentModel.DataAnnotations;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Products;

/// <summary>Maps the endpoints for deliveries and stock counts.</summary>
internal static class StockEndpoints
{
    private const string AboutIds = "Choose a new id for each delivery and count. It is safe to repeat a request with the same id.";
    private const string IdRule = "An id may contain the same characters as a SKU.";

    private const int RestockQuantity = 3;

    private static readonly TimeSpan s_stockChangePeriod = TimeSpan.FromDays(30);

    public static void MapStock(this IEndpointRouteBuilder routes)
    {
        var stock = routes.MapGroup("").WithTags("Products").WithParameterExample("sku", ProductEndpoints.ExampleSku);
        stock.MapPut("/products/{sku}/deliveries/{id}", ChangeStockAsync)
            .RequireAuthorization(Policies.Operators)
            .WithMetadata(new StockChangeKind("delivery", (onHand, quantity) => onHand + quantity))
            .ProducesProblem(StatusCodes.Status404NotFound)
            .ProducesProblem(StatusCodes.Status409Conflict)
            .ProducesProblem(StatusCodes.Status412PreconditionFailed)
            .WithParameterExample("id", "delivery-1")
            .WithRequestExample(new { quantity = 10 })
            .WithSummary("Adds delivered items to the stock.")
            .WithDescription(AboutIds);
        stock.MapPut("/products/{sku}/counts/{id}", ChangeStockAsync)
            .RequireAuthorization(Policies.Operators)
            .WithMetadata(new StockChangeKind("count", (_, quantity) => quantity))
            .ProducesProblem(StatusCodes.Status404NotFound)
            .ProducesProblem(StatusCodes.Status409Conflict)
            .ProducesProblem(StatusCodes.Status412PreconditionFailed)
            .WithParameterExample("id", "count-1")
            .WithRequestExample(new { quantity = 100 })
            .WithSummary("Sets the stock to the number of counted items, including reserved ones.")
            .WithDescription($"{AboutIds} Send the product's ETag from before the count as If-Match. The status is then 412 "
                + "if the product has changed, for example through a sale.");
        Stocktake.Map(stock);
        if (routes.ServiceProvider.GetRequiredService<IHostEnvironment>().IsDevelopment())
        {
            stock.MapPost("/products/{sku}/restock", RestockAsync)
                .RequireAuthorization(Policies.Services)
                .WithSummary("Adds 3 items if a product is sold out, so that the flash sale can be repeated. Only in Development.")
                .WithDescription(ProductEndpoints.ForServices);
        }
    }

    private static Task<Results<Ok<ProductView>, ValidationProblem, ProblemHttpResult>> ChangeStockAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = Sku.Rule)] string sku,
        [RegularExpression(Sku.Pattern, ErrorMessage = IdRule)] string id,
        StockRequest request,
        IRedisStore store,
        ShopPartitions partitions,
        HttpContext http)
    {
        var kind = http.GetEndpoint()!.Metadata.GetRequiredMetadata<StockChangeKind>();
        var changeId = $"{sku}/{kind.Name}/{id}";
        var change = new StockChange(request.Quantity!.Value);
        var options = new RedisTransactionOptions { Locks = [partitions.StockLockOf(sku)] };

        return store.TransactAsync<Results<Ok<ProductView>, ValidationProblem, ProblemHttpResult>>(async tx =>
        {
            var product = await tx.GetAsync<Product>(sku);
            if (product is null || product.IsWithdrawn)
            {
                return ProductEndpoints.UnknownSku(sku);
            }
            // A repeated request has an outdated ETag, so it must be recognized before the preconditions are checked.
            var earlier = await tx.GetAsync<StockChange>(changeId);
            if (earlier == change)
            {
                return TypedResults.Ok(product.ToView());
            }
            if (earlier is not null)
            {
                return IdAlreadyUsed(id);
            }
            if (!Preconditions.Hold(http.Request, product))
            {
                return Preconditions.Failed;
            }
            var onHand = kind.OnHandAfter(product.OnHand, change.Quantity);
            product = product with { OnHand = onHand };
            tx.Save(product);
            tx.Set(changeId, change, s_stockChangePeriod);
            return TypedResults.Ok(product.ToView());
        }, options, http.RequestAborted);
    }

    private static Task RestockAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = Sku.Rule)] string sku,
        IRedisStore store,
        ShopPartitions partitions,
        CancellationToken cancellationToken)
    {
        var options = new RedisTransactionOptions { Locks = [partitions.StockLockOf(sku)] };
        return store.TransactAsync(async tx =>
        {
            if (await tx.GetAsync<Product>(sku) is { IsWithdrawn: false, Available: 0 } product)
            {
                tx.Save(product with { OnHand = product.OnHand + RestockQuantity });
            }
        }, options, cancellationToken);
    }

    private static ProblemHttpResult IdAlreadyUsed(string id)
    {
        return TypedResults.Problem(
            $"The ID '{id}' was already recorded with a different quantity. Use a new ID for a new delivery or count.",
            statusCode: StatusCodes.Status409Conflict,
            title: "ID already used",
            type: ProblemTypes.StockChangeDiffers);
    }

    private sealed record StockChangeKind(string Name, Func<long, int, long> OnHandAfter);
}
