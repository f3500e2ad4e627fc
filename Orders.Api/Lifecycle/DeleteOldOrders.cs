using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders;

/// <summary>Deletes the orders whose retention period is over. A changed period also applies to existing orders.</summary>
internal sealed class DeleteOldOrders(IRedisStore store, OrderStore orders, IOptions<OrderOptions> options)
    : IRecurringJob
{
    public async Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
    {
        var now = context.Occurrence;
        await DeleteAsync(OrderStore.Unpaid, now - OrderOptions.UnpaidRetentionPeriod, cancellationToken);
        await DeleteAsync(OrderStore.Paid, now - options.Value.RetentionPeriod, cancellationToken);
    }

    private async Task DeleteAsync(string index, DateTimeOffset endedBefore, CancellationToken cancellationToken)
    {
        string? cursor = null;
        do
        {
            var page = await store.ListAsync<Order>(
                index, cursor: cursor, skipUnreadable: true, before: endedBefore, cancellationToken: cancellationToken);
            await Task.WhenAll(page.Items.Select(item => orders.DeleteAsync(item.Value, cancellationToken)));
            cursor = page.Next;
        }
        while (cursor is not null);
    }
}
