using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using AspireRedis.Inventory.Sales;

namespace AspireRedis.Inventory.Reservations;

/// <summary>Ends reservations: sells the items of paid orders, and returns the others to stock.</summary>
/// <remarks>A duplicate event finds no open reservation, and changes nothing. So each transaction is repeatable.</remarks>
internal sealed class Settlement(IRedisStore store, ShopPartitions partitions, Quotas quotas, TimeProvider clock)
    : IBatchHandler<OrderPaid>, IEventHandler<ReservationPaid>, IEventHandler<OrderEnded>
{
    // During this time, a delayed request cannot reserve the items of a paid order again.
    private static readonly TimeSpan s_soldPeriod = TimeSpan.FromHours(1);

    public Task HandleAsync(EventBatch<OrderPaid> batch, CancellationToken cancellationToken)
    {
        // One final commit cannot span the partitions of all products, so each product has its own transaction.
        var ordersBySku =
            from paid in batch.Events
            from line in paid.Message.Lines
            group paid.Message.OrderId by line.Sku;
        var sales = ordersBySku.Select(orderIds => EndAsync(orderIds.Key, orderIds, isSold: true, cancellationToken));
        return Task.WhenAll(sales);
    }

    public Task HandleAsync(ReservationPaid message, EventContext context, CancellationToken cancellationToken)
    {
        // The event comes from the partition of the order, so its final commit could not change the product.
        return EndAsync(message.Sku, [message.OrderId], isSold: true, cancellationToken);
    }

    public async Task HandleAsync(OrderEnded message, EventContext context, CancellationToken cancellationToken)
    {
        // One final commit cannot span the partitions of all products, so each product has its own transaction.
        var returns = message.Skus.Select(sku => EndAsync(sku, [message.OrderId], isSold: false, cancellationToken));
        var results = await Task.WhenAll(returns);
        var returned = results.SelectMany(items => items).ToList();
        if (returned.Count > 0)
        {
            await quotas.AddAbandonedAsync(returned[0].Holder, returned.Count, cancellationToken);
        }
    }

    private static async Task<ReservedItems?> EndReservationAsync(IRedisTransaction tx, string id, bool isSold)
    {
        var items = await tx.GetAsync<ReservedItems>(id);
        if (items is null || items.IsSold)
        {
            return null;
        }
        if (isSold)
        {
            tx.Set(id, items with { IsSold = true }, s_soldPeriod);
        }
        else
        {
            tx.Delete<ReservedItems>(id);
        }
        return items;
    }

    private static async Task ReduceStockAsync(IRedisTransaction tx, string sku, long quantity, bool isSold)
    {
        var product = await tx.GetAsync<Product>(sku);
        product = product! with { Reserved = product.Reserved - quantity };
        if (isSold)
        {
            product = product with
            {
                OnHand = product.OnHand - quantity,
                SaleCount = product.SaleCount + 1,
            };
        }
        tx.Save(product);
    }

    /// <summary>Ends the reservations that some orders have for one product. Returns those that were still open.</summary>
    private Task<List<ReservedItems>> EndAsync(
        string sku,
        IEnumerable<string> orderIds,
        bool isSold,
        CancellationToken cancellationToken)
    {
        var ids = orderIds
            .Distinct()
            .Select(orderId => ReservedItems.IdOf(sku, orderId))
            .ToList();
        var options = new RedisTransactionOptions
        {
            Locks = [partitions.StockLockOf(sku)],
            IsRepeatable = true,
        };
        return store.TransactAsync(async tx =>
        {
            var results = await Task.WhenAll(ids.Select(id => EndReservationAsync(tx, id, isSold)));
            var ended = results.OfType<ReservedItems>().ToList();
            if (ended.Count == 0)
            {
                return ended;
            }
            var quantity = ended.Sum(items => items.Quantity);
            var updates = ended
                .GroupBy(items => items.Holder)
                .Select(ofHolder => Quotas.AddUnpaidAsync(tx, sku, ofHolder.Key, -ofHolder.Sum(items => items.Quantity)))
                .ToList();
            updates.Add(ReduceStockAsync(tx, sku, quantity, isSold));
            if (isSold)
            {
                updates.Add(MonthlySales.AppendAsync(tx, new ItemsSold(sku, Months.Of(clock.GetUtcNow()), quantity)));
            }
            await Task.WhenAll(updates);
            return ended;
        }, options, cancellationToken);
    }
}
