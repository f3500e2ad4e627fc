using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using AspireRedis.ServiceDefaults;

namespace AspireRedis.Inventory.Products;

/// <summary>Sends the first 1,000 products to browsers, and then each one that has changed.</summary>
internal sealed class ProductFeed(IRedisStore store) : LiveView<ProductChanged, Page<KeyValuePair<string, Product>>>(
    _ => ProductExtensions.BySku, index => store.ListAsync<Product>(index, count: 1000))
{
    public async IAsyncEnumerable<SseItem<Product>> ReadAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var sent = new Dictionary<string, Product>();
        await foreach (var page in WatchAsync(ProductExtensions.BySku, cancellationToken))
        {
            foreach (var (sku, product) in page.Items.Where(item => sent.GetValueOrDefault(item.Key) != item.Value))
            {
                yield return new SseItem<Product>(sent[sku] = product, "product");
            }
        }
    }
}
