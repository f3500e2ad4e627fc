using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Sales;

/// <summary>The sales figures of a product. The id is the SKU.</summary>
/// <param name="Generation">How often the figures have been rebuilt.</param>
/// <param name="UnitsSold">The number of sold items.</param>
/// <param name="LastNumber">The highest <see cref="ItemsSold.Number"/> that has been counted.</param>
/// <param name="Missing">The event numbers below <c>LastNumber</c> that have not arrived yet.</param>
internal sealed record ProductSales(long Generation, long UnitsSold, long LastNumber, IReadOnlyList<long> Missing)
{
    public static ProductSales None(long generation)
    {
        return new ProductSales(generation, UnitsSold: 0, LastNumber: 0, Missing: []);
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
/// Counts the sold items of each product. It detects duplicates by the event numbers in <see cref="ProductSales"/>. A
/// final commit would instead store a mark for each event. OrderCostTests measured 152 bytes for a mark, so a rebuild from
/// ten million events could take 1.5 GB.
/// </summary>
internal sealed class SalesProjection(IRedisStore store) : IBatchHandler<ItemsSold>
{
    public const string Group = "sales";

    public Task HandleAsync(EventBatch<ItemsSold> batch, CancellationToken cancellationToken)
    {
        var generation = batch.Events[0].Context.Generation;
        var byProduct = batch.Events
            .Select(sold => sold.Message)
            .GroupBy(sold => sold.Sku)
            .ToList();
        return store.TransactAsync(
            tx => Task.WhenAll(byProduct.Select(events => CountAsync(tx, events, generation))),
            new() { IsRepeatable = true },
            cancellationToken);
    }

    private static async Task CountAsync(IRedisTransaction tx, IGrouping<string, ItemsSold> events, long generation)
    {
        var sku = events.Key;
        var sales = await tx.GetAsync<ProductSales>(sku);
        if (sales?.Generation > generation)
        {
            // This handler started before a rebuild, which replays the same events.
            return;
        }
        if (sales?.Generation != generation)
        {
            sales = ProductSales.None(generation);
        }
        foreach (var sold in events)
        {
            sales = sales.Add(sold);
        }
        tx.Set(sku, sales);
    }
}
