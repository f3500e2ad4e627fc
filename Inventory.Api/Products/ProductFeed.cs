using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using AspireRedis.ServiceDefaults;

namespace AspireRedis.Inventory.Products;

/// <summary>Sends the first 1,000 products to browsers, and then each one that has changed or has left this list.</summary>
internal sealed class ProductFeed(IRedisStore store, IChannels channels) : LiveView<ProductChanged, Dictionary<string, ProductView>>(channels)
{
    public override async Task<Dictionary<string, ProductView>> ReadAsync(string key)
    {
        var page = await store.ListAsync<Product>(key, count: 1000);
        return page.Items.ToDictionary(item => item.Key, item => item.Value.ToView());
    }

    public async IAsyncEnumerable<SseItem<ProductView>> StreamAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        Dictionary<string, ProductView> sent = [];
        await foreach (var current in WatchAsync(ProductExtensions.BySku, cancellationToken))
        {
            foreach (var product in current.Values.Except(sent.Values))
            {
                yield return new SseItem<ProductView>(product, "product");
            }
            foreach (var sku in sent.Keys.Except(current.Keys))
            {
                yield return new SseItem<ProductView>(sent[sku], "removed");
            }
            sent = current;
        }
    }

    protected override string KeyOf(ProductChanged message) => ProductExtensions.BySku;
}
