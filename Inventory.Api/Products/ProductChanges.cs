using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Products;

/// <summary>The channel message that announces a change of a product to the live view of <see cref="ProductFeed"/>.</summary>
[RedisName("product-changed")]
internal sealed record ProductChanged(string Sku);

internal static class ProductChanges
{
    /// <summary>Stores a product, and announces the change to the browsers.</summary>
    public static void Save(this IRedisTransaction tx, Product product)
    {
        tx.Set(product.Sku, product);

        // The commit sends this message through pub/sub to every instance that subscribes. Redis does not store it.
        tx.Broadcast(new ProductChanged(product.Sku));
    }
}
