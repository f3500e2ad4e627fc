using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Reservations;

/// <summary>
/// Reminds Orders.Api of each overdue reservation. If the order has ended or was never placed, its answer ends the reservation.
/// </summary>
internal sealed class Reminders(IRedisStore store, ShopPartitions partitions, TimeProvider clock) : IRecurringJob
{
    public const string Job = "reminders";

    private const int RemindersAtOnce = 100;

    private static readonly OrderedIndex<ReservedItems, DateTimeOffset> s_open =
        new("open", items => items.IsSold ? null : items.OverdueAt);

    // A final commit cannot span the partitions of all products, and a second reminder does no harm.
    private static readonly RedisTransactionOptions s_repeatable = new() { IsRepeatable = true };

    public static void DeclareIndex(RecordBuilder<ReservedItems> record)
    {
        record.Index(s_open);
    }

    // While a shard is down, the job keeps retrying one occurrence. Its scheduled time would exclude newer reservations.
    public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        => RemindOverdueAsync(clock.GetUtcNow(), cancellationToken);

    public Task RemindOverdueAsync(DateTimeOffset now, CancellationToken cancellationToken)
    {
        // Each partition is read separately, so that a lost shard does not stop the others.
        var numbers = Enumerable.Range(0, partitions.Products.Count);
        return Task.WhenAll(numbers.Select(partition => RemindAllAsync(partition, now, cancellationToken)));
    }

    private async Task RemindAllAsync(int partition, DateTimeOffset now, CancellationToken cancellationToken)
    {
        // The bound is exclusive, but a reservation is overdue from its very deadline.
        var overdue = store.Query(s_open).Before(now.AddTicks(1)).InPartition(partition).SkipUnreadable();
        await foreach (var batch in overdue.Chunk(RemindersAtOnce).WithCancellation(cancellationToken))
        {
            await Task.WhenAll(batch.Select(item => RemindAsync(item.Key, cancellationToken)));
        }
    }

    private Task RemindAsync(string id, CancellationToken cancellationToken)
    {
        var parts = id.Split('/');
        var reminder = new ReservationOverdue(OrderId: parts[1], Sku: parts[0]);

        // With a key, a reminder replaces the previous one. Otherwise, they would pile up while Orders.Api is down.
        return store.WriteAsync(tx => tx.Schedule(reminder, TimeSpan.Zero, key: id), s_repeatable, cancellationToken);
    }
}
