using System.ComponentModel.DataAnnotations;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Sales;
using AspireRedis.ServiceDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Products;

internal static class ProductEndpoints
{
    private const string StockChangeIds = "Choose a new id for each delivery and count. It is safe to repeat a request with the same id.";
    private const string IdRule = "An id may contain the same characters as a SKU.";

    private static readonly TimeSpan s_countingTime = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_stockChangePeriod = TimeSpan.FromDays(30);

    public static void MapProducts(this IEndpointRouteBuilder routes)
    {
        var products = routes.MapGroup("").WithTags("Products");
        products.MapPut("/products/{sku}", PutAsync).RequireAuthorization(Policies.Operators)
            .WithSummary("Creates a product, or replaces its name and price.")
            .WithDescription("With 'If-None-Match: *', it only creates. With If-Match, it only replaces that version. Otherwise, the status is 412.");
        products.MapPut("/products/{sku}/deliveries/{id}", ChangeStockAsync).RequireAuthorization(Policies.Operators)
            .WithMetadata(new StockChangeKind("delivery", (onHand, quantity) => onHand + quantity))
            .WithSummary("Adds delivered items to the stock.").WithDescription(StockChangeIds);
        products.MapPut("/products/{sku}/counts/{id}", ChangeStockAsync).RequireAuthorization(Policies.Operators)
            .WithMetadata(new StockChangeKind("count", (_, quantity) => quantity))
            .WithSummary("Sets the stock to the number of counted items, including reserved ones.").WithDescription(StockChangeIds);
        products.MapPost("/products/{sku}/stocktake", TakeStockAsync).RequireAuthorization(Policies.Services)
            .WithSummary("Holds a product's lock for 5 seconds, as if its items were being counted. Orders for the product must wait.");
        products.MapGet("/products", ListAsync).WithSummary("Lists the products by SKU.").AllowAnonymous()
            .WithDescription("Use 'next' from the previous page as the cursor. The last page has no 'next'.");
        products.MapGet("/product-stream", StreamAsync).WithSummary("Sends all products first, and then each product that changes.").AllowAnonymous()
            .DisableRequestTimeout();
        products.MapGet("/products/{sku}", GetAsync).WithSummary("Returns a product and its stock.").AllowAnonymous();
        products.MapGet("/products/{sku}/sales", GetSalesAsync).WithSummary("Returns the number of sold items.").AllowAnonymous();
        products.MapPost("/sales/rebuild", SalesProjection.RebuildAsync).RequireAuthorization(Policies.Operators)
            .WithSummary("Counts all sold items again from the events. Until that has finished, the numbers are too low.");
    }

    public static ProblemHttpResult UnknownSku(string sku)
        => TypedResults.Problem($"There is no product '{sku}'.", statusCode: StatusCodes.Status404NotFound, title: "Unknown SKU",
            type: ProblemTypes.UnknownSku);

    private static async Task<Results<Created<Product>, Ok<Product>, ValidationProblem, ProblemHttpResult>> PutAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = Sku.Rule)] string sku, ProductRequest request, IRedisStore store,
        ShopPartitions partitions, HttpContext http)
    {
        var (product, isNew) = await store.TransactAsync(async tx =>
        {
            var current = await tx.GetAsync<Product>(sku);
            if (!Preconditions.Hold(http.Request, current))
            {
                return (null, false);
            }
            var changed = new Product(sku, request.Name, request.Price!.Value, current?.OnHand ?? 0, current?.Reserved ?? 0);
            tx.Save(changed);
            return ((Product?)changed, current is null);
        }, new() { Locks = [partitions.StockLockOf(sku)] }, http.RequestAborted);
        if (product is null)
        {
            return Preconditions.Failed;
        }
        http.Response.GetTypedHeaders().ETag = Preconditions.TagOf(product);
        return isNew ? TypedResults.Created($"/products/{sku}", product) : TypedResults.Ok(product);
    }

    private static Task<Results<Ok<Product>, ValidationProblem, ProblemHttpResult>> ChangeStockAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = Sku.Rule)] string sku,
        [RegularExpression(Sku.Pattern, ErrorMessage = IdRule)] string id, StockRequest request, IRedisStore store,
        ShopPartitions partitions, HttpContext http)
        => store.TransactAsync<Results<Ok<Product>, ValidationProblem, ProblemHttpResult>>(async tx =>
        {
            var kind = http.GetEndpoint()!.Metadata.GetRequiredMetadata<StockChangeKind>();
            var (changeId, change) = ($"{sku}/{kind.Name}/{id}", new StockChange(request.Quantity!.Value));
            if (await tx.GetAsync<Product>(sku) is not { } product)
            {
                return UnknownSku(sku);
            }
            if (await tx.GetAsync<StockChange>(changeId) is { } earlier)
            {
                return earlier == change ? TypedResults.Ok(product) : TypedResults.Problem(
                    $"The ID '{id}' was already recorded with a different quantity. Use a new ID for a new delivery or count.",
                    statusCode: StatusCodes.Status409Conflict, title: "ID already used", type: ProblemTypes.StockChangeDiffers);
            }
            tx.Save(product = product with { OnHand = kind.OnHandAfter(product.OnHand, change.Quantity) });
            tx.Set(changeId, change, s_stockChangePeriod);
            return TypedResults.Ok(product);
        }, new() { Locks = [partitions.StockLockOf(sku)] }, http.RequestAborted);

    private static async Task<Results<Ok<Product>, ProblemHttpResult>> TakeStockAsync(
        string sku, IRedisStore store, ILeaseProvider leases, ShopPartitions partitions, CancellationToken cancellationToken)
    {
        if (await FindAsync(store, sku, cancellationToken) is null)
        {
            return UnknownSku(sku);
        }
        await using var lease = await leases.AcquireAsync(partitions.StockLockOf(sku), cancellationToken: cancellationToken);
        await Task.Delay(s_countingTime, cancellationToken);
        return TypedResults.Ok(await FindAsync(store, sku, cancellationToken));
    }

    private static async Task<Ok<ProductPage>> ListAsync(
        IRedisStore store, string? cursor = null, [Range(1, 100, ErrorMessage = "limit must be a whole number from 1 to 100.")] int limit = 20,
        CancellationToken cancellationToken = default)
    {
        var page = await store.ListAsync<Product>(ProductExtensions.BySku, null, cursor, limit, cancellationToken: cancellationToken);
        return TypedResults.Ok(new ProductPage([.. page.Items.Select(item => item.Value)], page.Next));
    }

    private static async Task<Results<ServerSentEventsResult<Product>, ProblemHttpResult>> StreamAsync(
        IRedisStore store, ProductFeed feed, LiveStreams streams, HttpResponse response, CancellationToken cancellationToken)
    {
        // Reads first, so that the response is 503 instead of an empty stream if Redis is unavailable.
        await store.ListAsync<Product>(ProductExtensions.BySku, count: 1, cancellationToken: cancellationToken);
        return streams.Answer<Product>(response, feed.ReadAsync);
    }

    private static async Task<Results<Ok<Product>, StatusCodeHttpResult, ProblemHttpResult>> GetAsync(
        string sku, IRedisStore store, HttpContext http)
    {
        if (await FindAsync(store, sku, http.RequestAborted) is not { } product)
        {
            return UnknownSku(sku);
        }
        http.Response.GetTypedHeaders().ETag = Preconditions.TagOf(product);
        return Preconditions.Hold(http.Request, product) ? TypedResults.Ok(product)
            : http.Request.Headers.IfMatch.Count > 0 ? Preconditions.Failed : TypedResults.StatusCode(StatusCodes.Status304NotModified);
    }

    private static async Task<Results<Ok<ProductSales>, ProblemHttpResult>> GetSalesAsync(
        string sku, IRedisStore store, CancellationToken cancellationToken)
        => await FindAsync(store, sku, cancellationToken) is null ? UnknownSku(sku)
            : TypedResults.Ok(await store.GetAsync<ProductSales>(sku, cancellationToken) ?? new(sku, 0));

    private static async Task<Product?> FindAsync(IRedisStore store, string sku, CancellationToken cancellationToken)
        => Sku.IsValid(sku) ? await store.GetAsync<Product>(sku, cancellationToken) : null;

    private sealed record StockChangeKind(string Name, Func<long, int, long> OnHandAfter);
}
