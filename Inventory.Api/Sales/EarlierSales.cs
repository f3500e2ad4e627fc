using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;

namespace AspireRedis.Inventory.Sales;

/// <summary>The sales figure of a product in stored format 1, which has no months. The id is the SKU.</summary>
internal sealed record EarlierSales(long UnitsSold)
{
    private const string Stream = "events:items-sold";
    private const string Group = "sales";

    public static void Declare(RecordBuilder<EarlierSales> record) => record.Name("product-sales");

    /// <summary>Moves all such figures into the histories of one month, and deletes the group that has counted them.</summary>
    public static async Task MigrateAsync(IRedisStore store, IConsumerGroups groups, DateOnly month, CancellationToken cancellationToken)
    {
        if (await groups.DescribeAsync(Stream, Group, cancellationToken) is null)
        {
            return;
        }
        await foreach (var sku in store.ListAllSkusAsync().WithCancellation(cancellationToken))
        {
            await store.TransactAsync(tx => MoveAsync(tx, sku, month), cancellationToken);
        }
        await groups.DeleteAsync(Stream, Group, cancellationToken);
    }

    private static async Task MoveAsync(IRedisTransaction tx, string sku, DateOnly month)
    {
        if (await tx.GetAsync<EarlierSales>(sku) is { } earlier)
        {
            tx.Delete<EarlierSales>(sku);
            await MonthlySales.AppendAsync(tx, new ItemsSold(sku, month, earlier.UnitsSold));
        }
    }
}
