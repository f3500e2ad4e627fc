using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using Microsoft.Extensions.Options;

namespace AspireRedis.Inventory.Reservations;

/// <summary>Reserves items for orders, until <see cref="Settlement"/> sells or returns them.</summary>
internal sealed class Stock(
    IRedisStore store,
    ShopPartitions partitions,
    Quotas quotas,
    IOptions<ReservationOptions> options,
    TimeProvider clock)
{
    // Orders.Api waits 8 s for a response. After that, it considers this instance faulty, and stops calling it for any product.
    public static readonly TimeSpan LockTimeout = TimeSpan.FromSeconds(6);

    /// <summary>Reserves all items, or none if a line is refused. Repeating the call has no further effect.</summary>
    public Task<LineCheck[]> ReserveAsync(Buyer buyer, IReadOnlyList<ReservationLine> lines, CancellationToken cancellationToken)
    {
        // 1. Name the locks of the products. After a conflict, the library acquires them, so that the buyers take turns in FIFO order.
        var locked = new RedisTransactionOptions { Locks = LocksOf(lines), Timeout = LockTimeout };
        return store.TransactAsync(async tx =>
        {
            // 2. Check the stock.
            var checks = await CheckAsync(tx, buyer, lines);
            if (checks.Any(check => check.IsRefused))
            {
                return checks;
            }

            // 3. Reserve the items. If the stock has changed, or another caller holds a lock, Redis refuses the commit, and this
            // function runs again. So the last item is sold once.
            await SetAsideAsync(tx, buyer, checks);
            return checks;
        }, locked, cancellationToken);
    }

    public List<string> LocksOf(IEnumerable<ReservationLine> lines)
    {
        return [.. lines.Select(line => partitions.StockLockOf(line.Sku))];
    }

    public Task<LineCheck[]> CheckAsync(IRedisTransaction tx, Buyer buyer, IEnumerable<ReservationLine> lines)
    {
        return Task.WhenAll(lines.Select(line => CheckLineAsync(tx, buyer, line)));
    }

    public async Task SetAsideAsync(IRedisTransaction tx, Buyer buyer, LineCheck[] checks)
    {
        var overdueAt = clock.GetUtcNow() + options.Value.UnplacedOrderTimeout;
        foreach (var check in checks)
        {
            if (check is not AvailableLine(var line, var product))
            {
                continue;
            }
            var items = new ReservedItems(line.Quantity, product.Price, buyer.Holder, overdueAt);
            tx.Set(ReservedItems.IdOf(product.Sku, buyer.OrderId), items);
            tx.Save(product with { Reserved = product.Reserved + items.Quantity });
            await Quotas.AddUnpaidAsync(tx, product.Sku, buyer.Holder, items.Quantity);
        }
    }

    private async Task<LineCheck> CheckLineAsync(IRedisTransaction tx, Buyer buyer, ReservationLine line)
    {
        // Reads that start together share a round trip.
        var readingProduct = tx.GetAsync<Product>(line.Sku);
        var readingEarlier = tx.GetAsync<ReservedItems>(ReservedItems.IdOf(line.Sku, buyer.OrderId));
        var unpaid = await Quotas.GetUnpaidAsync(tx, line.Sku, buyer.Holder);
        var product = await readingProduct;
        var earlier = await readingEarlier;

        // A repeated request finds its earlier reservation.
        if (earlier?.Quantity == line.Quantity)
        {
            return new AlreadyReservedLine(line, earlier.UnitPrice);
        }
        if (earlier is not null)
        {
            return new RefusedLine(line, Refusal.QuantityDiffers);
        }
        if (product is null || product.IsWithdrawn)
        {
            return new RefusedLine(line, Refusal.UnknownSku);
        }
        if (line.ExpectedPrice is not null && line.ExpectedPrice != product.Price)
        {
            return new RepricedLine(line, product.Price);
        }
        if (line.Quantity > product.Available)
        {
            return new RefusedLine(line, Refusal.OutOfStock);
        }
        if (await quotas.CheckAsync(buyer, product, unpaid + line.Quantity) is { } refusal)
        {
            return new RefusedLine(line, refusal);
        }
        return new AvailableLine(line, product);
    }
}
