using System.ComponentModel.DataAnnotations;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Products;

/// <summary>Maps the endpoints of the catalogue.</summary>
internal static class ProductEndpoints
{
    /// <summary>The product in the examples of the API reference. The shop starts with it.</summary>
    public const string ExampleSku = "chair";

    /// <summary>The note for the endpoints at which the operator's key is refused.</summary>
    public const string ForServices = "Only a service may call this, with the service key.";

    // The examples create and withdraw a product of their own, so that the other examples keep working.
    private const string NewExampleSku = "shelf";

    public static void MapProducts(this IEndpointRouteBuilder routes)
    {
        var products = routes.MapGroup("").WithTags("Products").WithParameterExample("sku", ExampleSku);
        products.MapPut("/products/{sku}", PutAsync)
            .RequireAuthorization(Policies.Operators)
            .ProducesProblem(StatusCodes.Status412PreconditionFailed)
            .WithParameterExample("sku", NewExampleSku)
            .WithRequestExample(new { name = "Shelf", price = 79.90m })
            .WithSummary("Creates a product, or replaces its name and price.")
            .WithDescription("With 'If-None-Match: *', it only creates. With If-Match, it only replaces that version. "
                + "Otherwise, the status is 412.");
        products.MapDelete("/products/{sku}", WithdrawAsync)
            .RequireAuthorization(Policies.Operators)
            .ProducesProblem(StatusCodes.Status404NotFound)
            .ProducesProblem(StatusCodes.Status412PreconditionFailed)
            .WithParameterExample("sku", NewExampleSku)
            .WithSummary("Withdraws a product. Its open orders can still be paid.")
            .WithDescription("To offer the product again, create it again. It then has its former stock.");
        products.MapGet("/products", ListAsync)
            .AllowAnonymous()
            .WithSummary("Lists the products by SKU.")
            .WithDescription("Use 'next' from the previous page as the cursor. The last page has no 'next'.");
        products.MapGet("/product-stream", StreamAsync)
            .AllowAnonymous()
            .DisableRequestTimeout()
            .WithSummary("Sends all products first, and then each product that changes or is withdrawn.");
        products.MapGet("/products/{sku}", GetAsync)
            .AllowAnonymous()
            .ProducesProblem(StatusCodes.Status404NotFound)
            .ProducesProblem(StatusCodes.Status412PreconditionFailed)
            .WithSummary("Returns a product and its stock.");
    }

    public static ProblemHttpResult UnknownSku(string sku)
    {
        return TypedResults.Problem(
            $"There is no product '{sku}'.",
            statusCode: StatusCodes.Status404NotFound,
            title: "Unknown SKU",
            type: ProblemTypes.UnknownSku);
    }

    /// <summary>Returns a product that is offered; otherwise, null.</summary>
    public static async Task<Product?> FindProductAsync(
        this IRedisStore store,
        string sku,
        CancellationToken cancellationToken)
    {
        if (!Sku.IsValid(sku))
        {
            return null;
        }
        var product = await store.GetAsync<Product>(sku, cancellationToken);
        return product is { IsWithdrawn: false } ? product : null;
    }

    private static async Task<Results<Created<ProductView>, Ok<ProductView>, ValidationProblem, ProblemHttpResult>> PutAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = Sku.Rule)] string sku,
        ProductRequest request,
        IRedisStore store,
        ShopPartitions partitions,
        HttpContext http)
    {
        var options = new RedisTransactionOptions { Locks = [partitions.StockLockOf(sku)] };
        var saved = await store.TransactAsync(async tx =>
        {
            var earlier = await tx.GetAsync<Product>(sku);
            if (!Preconditions.Hold(http.Request, earlier))
            {
                return null;
            }
            var price = request.Price!.Value;
            var product = earlier ?? new Product(sku, request.Name, price);
            product = product with
            {
                Name = request.Name,
                Price = price,
                IsWithdrawn = false,
            };
            tx.Save(product);
            var isNew = earlier is null || earlier.IsWithdrawn;
            return new SavedProduct(product, isNew);
        }, options, http.RequestAborted);

        if (saved is null)
        {
            return Preconditions.Failed;
        }
        http.Response.GetTypedHeaders().ETag = Preconditions.TagOf(saved.Product);
        var view = saved.Product.ToView();
        if (saved.IsNew)
        {
            return TypedResults.Created($"/products/{sku}", view);
        }
        return TypedResults.Ok(view);
    }

    private static Task<Results<NoContent, ValidationProblem, ProblemHttpResult>> WithdrawAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = Sku.Rule)] string sku,
        IRedisStore store,
        ShopPartitions partitions,
        HttpContext http)
    {
        var options = new RedisTransactionOptions { Locks = [partitions.StockLockOf(sku)] };
        return store.TransactAsync<Results<NoContent, ValidationProblem, ProblemHttpResult>>(async tx =>
        {
            var product = await tx.GetAsync<Product>(sku);
            if (product is null || product.IsWithdrawn)
            {
                return UnknownSku(sku);
            }
            if (!Preconditions.Hold(http.Request, product))
            {
                return Preconditions.Failed;
            }
            tx.Save(product with { IsWithdrawn = true });
            return TypedResults.NoContent();
        }, options, http.RequestAborted);
    }

    private static async Task<Ok<ProductPage>> ListAsync(
        IRedisStore store,
        string? cursor = null,
        [Range(1, 100, ErrorMessage = "limit must be a whole number from 1 to 100.")] int limit = 20,
        CancellationToken cancellationToken = default)
    {
        var page = await store.ListProductsAsync(cursor, limit, cancellationToken);
        return TypedResults.Ok(page);
    }

    private static async Task<Results<ServerSentEventsResult<ProductView>, ProblemHttpResult>> StreamAsync(
        IRedisStore store,
        ProductFeed feed,
        LiveStreams streams,
        HttpResponse response,
        CancellationToken cancellationToken)
    {
        // Reads first, so that the response is 503 instead of an empty stream if Redis is unavailable.
        await store.ListProductsAsync(cursor: null, limit: 1, cancellationToken);
        return streams.Answer<ProductView>(response, feed.StreamAsync);
    }

    private static async Task<Results<Ok<ProductView>, StatusCodeHttpResult, ProblemHttpResult>> GetAsync(
        string sku,
        IRedisStore store,
        HttpContext http)
    {
        var product = await store.FindProductAsync(sku, http.RequestAborted);
        if (product is null)
        {
            return UnknownSku(sku);
        }
        http.Response.GetTypedHeaders().ETag = Preconditions.TagOf(product);
        if (!Preconditions.IfMatchHolds(http.Request, product))
        {
            return Preconditions.Failed;
        }
        if (!Preconditions.IfNoneMatchHolds(http.Request, product))
        {
            return TypedResults.StatusCode(StatusCodes.Status304NotModified);
        }
        return TypedResults.Ok(product.ToView());
    }

    private sealed record SavedProduct(Product Product, bool IsNew);
}
