using System.ComponentModel.DataAnnotations;
using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Products;

/// <summary>The request body for <c>PUT /products/{sku}</c>.</summary>
/// <param name="Name">The display name.</param>
/// <param name="Price">The price of one item, with at most two decimal places.</param>
public sealed record ProductRequest(
    [property: Required(ErrorMessage = "name is required.")]
    [property: RegularExpression(PlainText.Pattern, ErrorMessage = PlainText.Rule)]
    [property: StringLength(200, ErrorMessage = "name must have 1 to 200 characters.")]
    string Name,
    [property: Required(ErrorMessage = "price is required.")]
    [property: RegularExpression(@"\d+(\.\d{1,2})?", ErrorMessage = "price must not be negative, and have at most two decimal places.")]
    [property: Range(typeof(decimal), "0", "1000000", ErrorMessage = "price must be from 0 to 1000000.")]
    decimal? Price);

/// <summary>The request body for a delivery or a stock count.</summary>
/// <param name="Quantity">The number of items.</param>
public sealed record StockRequest(
    [property: Required(ErrorMessage = "quantity is required.")]
    [property: Range(0, 1_000_000, ErrorMessage = "quantity must be a whole number from 0 to 1000000.")]
    int? Quantity);

/// <summary>A product as it is stored. The id is the SKU.</summary>
/// <param name="Sku">The stock keeping unit.</param>
/// <param name="Name">The display name.</param>
/// <param name="Price">The price of one item.</param>
/// <param name="OnHand">The number of items in the warehouse, including reserved ones.</param>
/// <param name="Reserved">The number of items that are reserved for orders that have not been paid yet.</param>
/// <param name="SaleCount">The number of times that items were sold, so that each sale changes the product's ETag.</param>
/// <param name="IsWithdrawn">true if the product is no longer offered. It stays stored, because its open orders can still be paid.</param>
/// <param name="LastSale">The number of sales in stored format 1. It no longer changes.</param>
[RedisName("product")]
internal sealed record Product(
    string Sku,
    string Name,
    decimal Price,
    long OnHand = 0,
    long Reserved = 0,
    long SaleCount = 0,
    bool IsWithdrawn = false,
    long LastSale = 0)
{
    public long Available => Math.Max(0, OnHand - Reserved);

    public ProductView ToView() => new(Sku, Name, Price, OnHand, Reserved, Available);
}

/// <summary>A product as it is returned to callers.</summary>
/// <param name="Sku">The stock keeping unit.</param>
/// <param name="Name">The display name.</param>
/// <param name="Price">The price of one item.</param>
/// <param name="OnHand">The number of items in the warehouse, including reserved ones.</param>
/// <param name="Reserved">The number of items that are reserved for orders that have not been paid yet.</param>
/// <param name="Available">The number of items that can currently be sold.</param>
public sealed record ProductView(
    string Sku,
    string Name,
    decimal Price,
    long OnHand,
    long Reserved,
    long Available);

/// <summary>A page of products, ordered by SKU.</summary>
/// <param name="Products">The products.</param>
/// <param name="Next">The cursor for the next page, or null if this is the last page.</param>
internal sealed record ProductPage(IReadOnlyList<ProductView> Products, string? Next);

/// <summary>A delivery or a stock count that has been recorded. The id is <c>SKU/KIND/ID</c>.</summary>
[RedisName("stock-change")]
internal sealed record StockChange(int Quantity);

internal static class ProductExtensions
{
    private static readonly RecordIndex<Product, bool> s_isOffered = new("is-offered", product => !product.IsWithdrawn);

    public static void DeclareIndexes(RecordBuilder<Product> record)
    {
        record.Index(s_isOffered);
    }

    /// <summary>Returns a page of the products that are offered, ordered by SKU.</summary>
    public static async Task<ProductPage> ListProductsAsync(
        this IRedisStore store,
        string? cursor,
        int limit,
        CancellationToken cancellationToken)
    {
        var page = await store.Query(s_isOffered, true).ToPageAsync(limit, cursor, cancellationToken);
        var views = page.Items.Select(item => item.Value.ToView()).ToList();
        return new ProductPage(views, page.Next);
    }

    /// <summary>Returns the SKUs of all products, including withdrawn ones.</summary>
    public static IAsyncEnumerable<string> ListAllSkusAsync(this IRedisStore store)
    {
        var offered = store.Query(s_isOffered, true);
        var withdrawn = store.Query(s_isOffered, false);
        return offered.Concat(withdrawn).Select(item => item.Key);
    }
}
