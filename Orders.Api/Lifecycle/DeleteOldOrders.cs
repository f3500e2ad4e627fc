using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders;

/// <summary>Deletes the orders whose retention period is over. A changed period also applies to existing orders.</summary>
internal sealed class DeleteOldOrders(IRedisStore store, OrderStore orders, IOptions<OrderOptions> options)
    : IRecurringJob
{
    private const int DeletionsAtOnce = 100;

    public async Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
    {
        var now = context.Occurrence;
        await DeleteAsync(OrderStore.Unpaid, now - OrderOptions.UnpaidRetentionPeriod, cancellationToken);
        await DeleteAsync(OrderStore.Paid, now - options.Value.RetentionPeriod, cancellationToken);
    }

    private async Task DeleteAsync(
        OrderedIndex<Order, DateTimeOffset> index,
        DateTimeOffset endedBefore,
        CancellationToken cancellationToken)
    {
        var old = store.Query(index).Before(endedBefore).SkipUnreadable();
        await foreach (var batch in old.Chunk(DeletionsAtOnce).WithCancellation(cancellationToken))
        {
            await Task.WhenAll(batch.Select(item => orders.DeleteAsync(item.Value, cancellationToken)));
        }
    }
}
