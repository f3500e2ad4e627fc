using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Sales;

/// <summary>The sales figures of a product. The id is the SKU.</summary>
/// <param name="Epoch">The number of rebuilds.</param>
/// <param name="UnitsSold">The number of sold items.</param>
/// <param name="LastNumber">The highest number of an event that has been counted.</param>
/// <param name="Missing">The lower numbers whose events have yet to arrive.</param>
internal sealed record ProductSales(long Epoch, long UnitsSold, long LastNumber, IReadOnlyList<long> Missing)
{
    public static ProductSales None(long epoch)
    {
        return new ProductSales(epoch, UnitsSold: 0, LastNumber: 0, Missing: []);
    }

    /// <summary>Counts an event, unless it has been counted before. Events can arrive twice and in any order.</summary>
    public ProductSales Add(ItemsSold sold)
    {
        if (sold.Number <= LastNumber && !Missing.Contains(sold.Number))
        {
            return this;
        }
        var missing = Missing.ToList();
        missing.Remove(sold.Number);
        for (var number = LastNumber + 1; number < sold.Number; number++)
        {
            missing.Add(number);
        }
        return this with
        {
            UnitsSold = UnitsSold + sold.Quantity,
            LastNumber = Math.Max(LastNumber, sold.Number),
            Missing = missing,
        };
    }
}

/// <summary>
/// Counts the sold items of each product. The figures themselves show which events they contain. A rebuild of the whole history therefore
/// needs no memory for each event, as final commits would.
/// </summary>
internal sealed class SalesProjection(IRedisStore store) : IBatchHandler<ItemsSold>
{
    public const string Group = "sales";

    public Task HandleAsync(EventBatch<ItemsSold> batch, CancellationToken cancellationToken)
    {
        var epoch = batch.Events[0].Context.Epoch;
        var byProduct = batch.Events
            .Select(sold => sold.Message)
            .GroupBy(sold => sold.Sku)
            .ToList();
        return store.TransactAsync(
            tx => Task.WhenAll(byProduct.Select(events => CountAsync(tx, events, epoch))),
            new() { IsRepeatable = true },
            cancellationToken);
    }

    private static async Task CountAsync(IRedisTransaction tx, IGrouping<string, ItemsSold> events, long epoch)
    {
        var sku = events.Key;
        var sales = await tx.GetAsync<ProductSales>(sku);
        if (sales?.Epoch > epoch)
        {
            // This handler started before a rebuild, which replays the same events.
            return;
        }
        if (sales?.Epoch != epoch)
        {
            sales = ProductSales.None(epoch);
        }
        foreach (var sold in events)
        {
            sales = sales.Add(sold);
        }
        tx.Set(sku, sales);
    }
}
