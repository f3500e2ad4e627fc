using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Sales;

/// <summary>The number of items of a product that were sold. The id is the SKU.</summary>
internal sealed record ProductSales(string Sku, long UnitsSold);

/// <summary>Counts the sold items of each product. If an event is delivered twice, the library skips the repeated transactions.</summary>
internal sealed class SalesProjection(IRedisStore store) : IEventHandler<OrderPaid>
{
    public Task HandleAsync(OrderPaid message, EventContext context, CancellationToken cancellationToken)
        => Task.WhenAll(message.Lines.Select(line => store.TransactAsync(async tx => tx.Set(
            line.Sku, new ProductSales(line.Sku, line.Quantity + ((await tx.GetAsync<ProductSales>(line.Sku))?.UnitsSold ?? 0))),
            cancellationToken)));
}
