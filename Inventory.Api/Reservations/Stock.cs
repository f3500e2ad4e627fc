using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using Microsoft.Extensions.Options;

namespace AspireRedis.Inventory.Reservations;

/// <summary>The reasons why a line of an order cannot be reserved.</summary>
internal enum Refusal
{
    UnknownSku,
    Differs,
    PriceChanged,
    OutOfStock,
    TooManyUnpaidItems,
    TooManyUnpaidOrders,
}

/// <summary>The outcome for one line, and the price of one item.</summary>
internal sealed record Offer(ReservationLine Line, decimal UnitPrice, Refusal? Refusal = null)
{
    public bool IsRefused => Refusal is not null;
}

/// <summary>
/// Reserves items for orders, until <see cref="Settlement"/> sells or returns them. Every stock update runs under the
/// product's lock, so no buyer overtakes one that is waiting.
/// </summary>
internal sealed class Stock(
    IRedisStore store,
    ILeaseProvider leases,
    ShopPartitions partitions,
    AbandonedLineCounter abandoned,
    IOptions<ReservationOptions> options,
    TimeProvider clock)
{
    // Orders.Api waits 8 s for a response. After that, it considers this instance faulty, and stops calling it for any product.
    private static readonly TimeSpan s_lockTimeout = TimeSpan.FromSeconds(6);

    /// <summary>Reserves all items, or none if a line is refused. Repeating the call has no further effect.</summary>
    public async Task<Offer[]> ReserveAsync(
        string orderId,
        ReservationRequest request,
        CancellationToken cancellationToken)
    {
        var lines = request.Lines;
        // Redis keeps a lock's fencing token for a day. Reject unknown SKUs before locking, or an attacker could fill
        // Redis by ordering products that do not exist.
        var unknown = lines.Count > 1 ? await FindUnknownAsync(lines, cancellationToken) : null;
        if (unknown is not null)
        {
            return [new Offer(unknown, UnitPrice: 0, Refusal.UnknownSku)];
        }

        // This task is awaited later, so that its query shares a round trip with the next Redis calls.
        var isBlocked = abandoned.HasReachedLimitAsync(request.Holder, cancellationToken);
        var buyer = new Buyer(orderId, request.Holder, isBlocked);
        var groups = lines
            .GroupBy(line => partitions.Products.NumberOf(line.Sku))
            .ToList();
        if (groups.Count == 1)
        {
            return await store.TransactAsync(
                tx => ReserveAsync(tx, buyer, lines, isDryRun: false),
                new() { Locks = LocksOf(lines), Timeout = s_lockTimeout },
                cancellationToken);
        }

        // A transaction cannot span partitions, so check the stock in each partition before reserving anything.
        // If this process dies halfway, the timers free the items.
        await using var held = await leases.AcquireAsync(LocksOf(lines), new() { WaitTimeout = s_lockTimeout }, cancellationToken);
        var offers = await InEachPartitionAsync(isDryRun: true);
        if (offers.Any(offer => offer.IsRefused))
        {
            return offers;
        }
        return await InEachPartitionAsync(isDryRun: false);

        async Task<Offer[]> InEachPartitionAsync(bool isDryRun)
        {
            List<Task<Offer[]>> transactions = [];
            foreach (var group in groups)
            {
                var fenced = new TransactionOptions { Leases = LocksOf(group).ConvertAll(name => held[name]) };
                // A cancellation must not leave the items of only some partitions reserved.
                transactions.Add(
                    store.TransactAsync(tx => ReserveAsync(tx, buyer, group, isDryRun), fenced, CancellationToken.None));
            }
            var results = await Task.WhenAll(transactions);
            return [.. results.SelectMany(result => result)];
        }
    }

    private static async Task<LineState> ReadAsync(IRedisTransaction tx, Buyer buyer, ReservationLine line)
    {
        var sku = line.Sku;
        var product = tx.GetAsync<Product>(sku);
        var earlier = tx.GetAsync<ReservedItems>(ReservedItems.IdOf(sku, buyer.OrderId));
        var unpaid = tx.GetAsync<UnpaidItems>(UnpaidItems.IdOf(sku, buyer.Holder));
        return new LineState(
            line,
            await product,
            await earlier,
            await unpaid ?? new UnpaidItems(0));
    }

    private List<string> LocksOf(IEnumerable<ReservationLine> lines)
    {
        return [.. lines.Select(line => partitions.StockLockOf(line.Sku))];
    }

    private async Task<ReservationLine?> FindUnknownAsync(
        IReadOnlyList<ReservationLine> lines,
        CancellationToken cancellationToken)
    {
        var reads = lines.Select(line => store.GetAsync<Product>(line.Sku, cancellationToken));
        var products = await Task.WhenAll(reads);
        var index = Array.IndexOf(products, null);
        return index < 0 ? null : lines[index];
    }

    private async Task<Offer[]> ReserveAsync(
        IRedisTransaction tx,
        Buyer buyer,
        IEnumerable<ReservationLine> lines,
        bool isDryRun)
    {
        var reads = lines.Select(line => ReadAsync(tx, buyer, line));
        var states = await Task.WhenAll(reads);
        var isBlocked = await buyer.IsBlocked;
        var offers = Array.ConvertAll(states, state => OfferFor(state, isBlocked));
        if (isDryRun || offers.Any(offer => offer.IsRefused))
        {
            return offers;
        }
        foreach (var state in states.Where(state => state.Earlier is null))
        {
            Reserve(tx, buyer, state);
        }
        return offers;
    }

    private void Reserve(IRedisTransaction tx, Buyer buyer, LineState state)
    {
        var product = state.Product!;
        var quantity = state.Line.Quantity;
        tx.Save(product with { Reserved = product.Reserved + quantity });

        var unpaidId = UnpaidItems.IdOf(product.Sku, buyer.Holder);
        tx.Set(unpaidId, new UnpaidItems(state.Unpaid.Quantity + quantity));

        var id = ReservedItems.IdOf(product.Sku, buyer.OrderId);
        var reminder = new ReservationOverdue(buyer.OrderId, product.Sku);
        var timeout = options.Value.UnplacedOrderTimeout;
        tx.Set(id, new ReservedItems(quantity, product.Price, buyer.Holder, OverdueAt: clock.GetUtcNow() + timeout));
        tx.Schedule(reminder, timeout, key: id);
    }

    private Offer OfferFor(LineState state, bool isBlocked)
    {
        var line = state.Line;
        if (state.Earlier is { } earlier)
        {
            var differs = earlier.Quantity != line.Quantity;
            return new Offer(line, earlier.UnitPrice, differs ? Refusal.Differs : null);
        }
        var product = state.Product;
        if (product is null || product.IsWithdrawn)
        {
            return new Offer(line, UnitPrice: 0, Refusal.UnknownSku);
        }
        if (isBlocked)
        {
            return new Offer(line, product.Price, Refusal.TooManyUnpaidOrders);
        }
        if (line.ExpectedPrice is not null && line.ExpectedPrice != product.Price)
        {
            return new Offer(line, product.Price, Refusal.PriceChanged);
        }
        if (line.Quantity > product.Available)
        {
            return new Offer(line, product.Price, Refusal.OutOfStock);
        }
        var share = product.OnHand * options.Value.MaxUnpaidShare;
        var maxUnpaid = Math.Max(options.Value.AlwaysAllowedItems, share);
        if (state.Unpaid.Quantity + line.Quantity > maxUnpaid)
        {
            return new Offer(line, product.Price, Refusal.TooManyUnpaidItems);
        }
        return new Offer(line, product.Price);
    }

    private sealed record Buyer(string OrderId, string Holder, Task<bool> IsBlocked);

    /// <summary>An order line, and the records needed to check whether it can be reserved.</summary>
    private sealed record LineState(
        ReservationLine Line,
        Product? Product,
        ReservedItems? Earlier,
        UnpaidItems Unpaid);
}
