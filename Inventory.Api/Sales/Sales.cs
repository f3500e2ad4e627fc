using System.Collections.Immutable;
using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Sales;

/// <summary>
/// The sales of a product in one month: the fold of its <see cref="ItemsSold"/> events. The id is <c>SKU/MONTH</c>.
/// A history cannot be shortened, so each month has its own, which <see cref="DeleteOldSales"/> deletes as a whole.
/// </summary>
/// <param name="Month">The first day of the month.</param>
/// <param name="UnitsSold">The number of sold items.</param>
[RedisName("monthly-sales")]
internal sealed record MonthlySales(DateOnly Month, long UnitsSold)
{
    public static readonly OrderedIndex<MonthlySales, DateOnly> ByMonth = new("by-month", sales => sales.Month);

    public static void Declare(RecordBuilder<MonthlySales> record)
    {
        record.StartsWith<ItemsSold>(sold => new MonthlySales(sold.Month, sold.Quantity));
        record.Fold<ItemsSold>((sales, sold) => sales with { UnitsSold = sales.UnitsSold + sold.Quantity });
        record.Index(ByMonth);
    }

    public static Task AppendAsync(IRedisTransaction tx, ItemsSold sold)
    {
        return tx.AppendAsync<MonthlySales>(FormattableString.Invariant($"{sold.Sku}/{sold.Month:yyyy-MM}"), sold);
    }
}

/// <summary>
/// The sales figures of a product: a projection, which the library computes from all its months. The id is the SKU.
/// </summary>
/// <param name="UnitsByMonth">The number of sold items, by the first day of their month.</param>
[RedisName("product-sales")]
internal sealed record ProductSales(ImmutableSortedDictionary<DateOnly, long> UnitsByMonth)
{
    public static ProductSales None { get; } = new(ImmutableSortedDictionary<DateOnly, long>.Empty);

    public static void Declare(RecordBuilder<ProductSales> record)
    {
        record.Projects<MonthlySales>(None, month => month
            .On<ItemsSold>(sold => sold.Event.Sku, (row, sold) => row.Add(sold.Event)));
    }

    // A row keeps the months of deleted histories until the next rebuild, so they must not count.
    public long CountRecentUnits(DateTimeOffset now)
    {
        var firstMonth = Months.OldestAt(now);
        return UnitsByMonth.Where(total => total.Key >= firstMonth).Sum(total => total.Value);
    }

    private ProductSales Add(ItemsSold sold)
    {
        var total = UnitsByMonth.GetValueOrDefault(sold.Month) + sold.Quantity;
        return new ProductSales(UnitsByMonth.SetItem(sold.Month, total));
    }
}

/// <summary>Finds the months of the sales figures. A month is identified by its first day, in UTC.</summary>
internal static class Months
{
    private const int Counted = 13;

    public static DateOnly Of(DateTimeOffset time) => new(time.UtcDateTime.Year, time.UtcDateTime.Month, day: 1);

    /// <summary>Returns the oldest month that the figures include at a given time.</summary>
    public static DateOnly OldestAt(DateTimeOffset now) => Of(now).AddMonths(1 - Counted);
}
