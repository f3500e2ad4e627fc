using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Reservations;

/// <summary>
/// Reminds Orders.Api of each overdue reservation. The job reads the records, so it also finds a reservation whose timer
/// or events an operator has deleted.
/// </summary>
internal sealed class Reminders(IRedisStore store) : IRecurringJob
{
    private const string Open = "open";

    // A final commit cannot span the partitions of all products, and a second reminder does no harm.
    private static readonly TransactionOptions s_repeatable = new() { IsRepeatable = true };

    public static void DeclareIndex(RecordBuilder<ReservedItems> record)
    {
        record.OrderedIndex(Open, items => items.IsSold ? null : items.OverdueAt);
    }

    public async Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
    {
        string? cursor = null;
        do
        {
            var page = await store.ListAsync<ReservedItems>(Open, cursor: cursor, cancellationToken: cancellationToken);
            var overdue = page.Items.Where(item => item.Value.OverdueAt < context.Occurrence).ToList();
            await Task.WhenAll(overdue.Select(item => RemindAsync(item.Key, cancellationToken)));
            cursor = overdue.Count < page.Items.Count ? null : page.Next;
        }
        while (cursor is not null);
    }

    private Task RemindAsync(string id, CancellationToken cancellationToken)
    {
        var parts = id.Split('/');
        var reminder = new ReservationOverdue(OrderId: parts[1], Sku: parts[0]);
        return store.WriteAsync(tx => tx.Publish(reminder), s_repeatable, cancellationToken);
    }
}
