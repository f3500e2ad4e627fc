using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Sales;

/// <summary>Deletes the histories of the months that the sales figures no longer include.</summary>
internal sealed class DeleteOldSales(IRedisStore store) : IRecurringJob
{
    public const string Job = "delete-old-sales";

    // A final commit cannot span the partitions of all products, and a second deletion does no harm.
    private static readonly RedisTransactionOptions s_repeatable = new() { IsRepeatable = true };

    public async Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
    {
        var oldestKept = Months.OldestAt(context.Occurrence);
        string? cursor = null;
        do
        {
            var page = await store.ListAsync<MonthlySales>(
                MonthlySales.ByMonth, cursor: cursor, skipUnreadable: true, before: oldestKept, cancellationToken: cancellationToken);
            await Task.WhenAll(page.Items.Select(item => DeleteAsync(item.Key, cancellationToken)));
            cursor = page.Next;
        }
        while (cursor is not null);
    }

    private Task DeleteAsync(string id, CancellationToken cancellationToken)
    {
        return store.WriteAsync(tx => tx.Delete<MonthlySales>(id), s_repeatable, cancellationToken);
    }
}
