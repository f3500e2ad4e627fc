using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using Microsoft.Extensions.Options;

namespace AspireRedis.Inventory.Reservations;

/// <summary>The items of one product that are reserved for one order. The id is <c>SKU/ORDER</c>.</summary>
internal sealed record ReservedItems(int Quantity, decimal UnitPrice, string Holder, bool IsSold = false);

/// <summary>The number of items of one product that a holder has reserved but not paid. The id is <c>SKU/HOLDER</c>.</summary>
internal sealed record UnpaidItems(long Quantity);

/// <summary>The reasons why a line of an order cannot be reserved.</summary>
internal enum Refusal { UnknownSku, Differs, PriceChanged, OutOfStock, TooManyUnpaidItems }

/// <summary>The outcome for one line, and the price of one item.</summary>
internal sealed record Offer(ReservationLine Line, decimal UnitPrice, Refusal? Refusal = null);

/// <summary>
/// Reserves items for orders. They stay reserved until an event says that the order was paid or has ended. Every change names the
/// product's lock, so no buyer overtakes one that is waiting.
/// </summary>
internal sealed class Stock(IRedisStore store, ILeaseProvider leases, ShopPartitions partitions, IOptions<ReservationOptions> options)
    : IEventHandler<OrderPaid>, IEventHandler<OrderEnded>
{
    // Longer than a client may repeat its order. Otherwise, a repetition could reserve the items of a paid order again.
    private static readonly TimeSpan s_soldPeriod = TimeSpan.FromDays(2);

    /// <summary>Reserves all items, or none if a line is refused. Repeating the call has no further effect.</summary>
    public async Task<Offer[]> ReserveAsync(string orderId, ReservationRequest request, CancellationToken cancellationToken)
    {
        var groups = request.Lines.GroupBy(line => partitions.Products.NumberOf(line.Sku)).ToList();
        string[] locks = [.. request.Lines.Select(line => partitions.StockLockOf(line.Sku))];
        if (groups.Count == 1)
        {
            return await store.TransactAsync(tx => ReserveAsync(tx, orderId, request.Holder, request.Lines, isDryRun: false),
                new() { Locks = locks }, cancellationToken);
        }
        // A transaction cannot span partitions, so check the stock in each partition before reserving anything.
        // If this process dies halfway, the timers free the items.
        await using var held = await leases.AcquireAsync(locks, cancellationToken: cancellationToken);
        var offers = await InEachPartitionAsync(isDryRun: true);
        return Array.Exists(offers, offer => offer.Refusal is not null) ? offers : await InEachPartitionAsync(isDryRun: false);

        async Task<Offer[]> InEachPartitionAsync(bool isDryRun) => [.. (await Task.WhenAll(groups.Select(lines => store.TransactAsync(
            tx => ReserveAsync(tx, orderId, request.Holder, lines, isDryRun),
            new() { Leases = [.. lines.Select(line => held[partitions.StockLockOf(line.Sku)])] })))).SelectMany(some => some)];
    }

    public Task HandleAsync(OrderPaid message, EventContext context, CancellationToken cancellationToken)
        => Task.WhenAll(message.Lines.Select(line => EndAsync(message.OrderId, line.Sku, isSold: true, cancellationToken)));

    public Task HandleAsync(OrderEnded message, EventContext context, CancellationToken cancellationToken)
        => Task.WhenAll(message.Skus.Select(sku => EndAsync(message.OrderId, sku, isSold: false, cancellationToken)));

    private async Task<Offer[]> ReserveAsync(
        IRedisTransaction tx, string orderId, string holder, IEnumerable<ReservationLine> lines, bool isDryRun)
    {
        var found = await Task.WhenAll(lines.Select(async line =>
        {
            var (product, earlier, unpaid) = (tx.GetAsync<Product>(line.Sku), tx.GetAsync<ReservedItems>($"{line.Sku}/{orderId}"),
                tx.GetAsync<UnpaidItems>($"{line.Sku}/{holder}"));
            return (Line: line, Product: await product, Earlier: await earlier, Unpaid: (await unpaid)?.Quantity ?? 0);
        }));
        var offers = Array.ConvertAll(found, some => OfferFor(some.Line, some.Product, some.Earlier, some.Unpaid));
        if (isDryRun || Array.Exists(offers, offer => offer.Refusal is not null))
        {
            return offers;
        }
        foreach (var ((sku, quantity, _), product, _, unpaid) in found.Where(some => some.Earlier is null))
        {
            tx.Save(product! with { Reserved = product.Reserved + quantity });
            tx.Set($"{sku}/{orderId}", new ReservedItems(quantity, product.Price, holder));
            tx.Set($"{sku}/{holder}", new UnpaidItems(unpaid + quantity));
            tx.Schedule(new ReservationOverdue(orderId, sku), options.Value.UnplacedOrderTimeout, key: $"{sku}/{orderId}");
        }
        return offers;
    }

    private Offer OfferFor(ReservationLine line, Product? product, ReservedItems? earlier, long unpaid)
        => product is null ? new(line, 0, Refusal.UnknownSku)
        : earlier is not null ? new(line, earlier.UnitPrice, earlier.Quantity == line.Quantity ? null : Refusal.Differs)
        : new(line, product.Price, (line.ExpectedPrice ?? product.Price) != product.Price ? Refusal.PriceChanged
            : line.Quantity > product.Available ? Refusal.OutOfStock
            : unpaid + line.Quantity > Math.Max(options.Value.AlwaysAllowedItems, product.OnHand * options.Value.MaxUnpaidShare)
                ? Refusal.TooManyUnpaidItems : null);

    /// <summary>Sells or frees the items of a line. A repetition finds no open reservation, and changes nothing.</summary>
    private Task EndAsync(string orderId, string sku, bool isSold, CancellationToken cancellationToken) => store.TransactAsync(async tx =>
    {
        var id = $"{sku}/{orderId}";
        if (await tx.GetAsync<ReservedItems>(id) is not { IsSold: false } items)
        {
            return;
        }
        var product = (await tx.GetAsync<Product>(sku))!;
        tx.Save(product with { Reserved = product.Reserved - items.Quantity, OnHand = product.OnHand - (isSold ? items.Quantity : 0) });
        tx.CancelScheduled<ReservationOverdue>(id);
        if (isSold)
        {
            tx.Set(id, items with { IsSold = true }, s_soldPeriod);
        }
        else
        {
            tx.Delete<ReservedItems>(id);
        }
        if ((await tx.GetAsync<UnpaidItems>($"{sku}/{items.Holder}"))?.Quantity - items.Quantity is > 0 and var left)
        {
            tx.Set($"{sku}/{items.Holder}", new UnpaidItems(left));
        }
        else
        {
            tx.Delete<UnpaidItems>($"{sku}/{items.Holder}");
        }
    }, new() { Locks = [partitions.StockLockOf(sku)], IsRepeatable = true }, cancellationToken);
}
