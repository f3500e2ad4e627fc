using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Products;

/// <summary>Sends the first 1,000 products to browsers, and then each one that has changed or has left this list.</summary>
internal sealed class ProductFeed(ILiveView<Dictionary<string, ProductView>> view)
{
    // All browsers watch the same list.
    public const string Key = "products";

    public static async Task<Dictionary<string, ProductView>> ReadAsync(IRedisStore store, CancellationToken cancellationToken)
    {
        var page = await store.ListProductsAsync(cursor: null, limit: 1000, cancellationToken);
        return page.Products.ToDictionary(product => product.Sku);
    }

    public async IAsyncEnumerable<SseItem<ProductView>> StreamAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        Dictionary<string, ProductView> sent = [];
        var isFirstList = true;
        await foreach (var current in view.WatchAsync(Key, cancellationToken))
        {
            foreach (var product in current.Values.Except(sent.Values))
            {
                yield return new SseItem<ProductView>(product, "product");
            }
            foreach (var sku in sent.Keys.Except(current.Keys))
            {
                yield return new SseItem<ProductView>(sent[sku], "removed");
            }
            if (isFirstList)
            {
                // After a reconnect, the browser now removes the products that were withdrawn in the meantime.
                yield return new SseItem<ProductView>(null!, "listed");
            }
            isFirstList = false;
            sent = current;
        }
    }
}
