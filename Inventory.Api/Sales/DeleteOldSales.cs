using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Sales;

/// <summary>Deletes the histories of the months that the sales figures no longer include.</summary>
internal sealed class DeleteOldSales(IRedisStore store) : IRecurringJob
{
    public const string Job = "delete-old-sales";

    private const int DeletionsAtOnce = 100;

    // A final commit cannot span the partitions of all products, and a second deletion does no harm.
    private static readonly RedisTransactionOptions s_repeatable = new() { IsRepeatable = true };

    public async Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
    {
        var oldestKept = Months.OldestAt(context.Occurrence);
        var old = store.Query(MonthlySales.ByMonth).Before(oldestKept).SkipUnreadable();
        await foreach (var batch in old.Chunk(DeletionsAtOnce).WithCancellation(cancellationToken))
        {
            await Task.WhenAll(batch.Select(item => DeleteAsync(item.Key, cancellationToken)));
        }
    }

    private Task DeleteAsync(string id, CancellationToken cancellationToken)
    {
        return store.WriteAsync(tx => tx.Delete<MonthlySales>(id), s_repeatable, cancellationToken);
    }
}
