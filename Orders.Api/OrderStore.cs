using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders;

/// <summary>Stores orders. Each change is one transaction, together with its events, timers and indexes.</summary>
internal sealed class OrderStore(IRedisStore store, IOptions<OrderOptions> options, TimeProvider clock)
    : ITransactionalHandler<PaymentResult>, ITransactionalHandler<ReservationOverdue>, IRecurringJob
{
    private const string OfCustomer = "of-customer";
    private const string ByDeletion = "by-deletion";

    /// <summary>Lists the orders of each customer, and the orders that have ended by the time of their deletion.</summary>
    public static void DeclareIndexes(RecordBuilder<Order> record) => record
        .Index(OfCustomer, order => order.UserId, orderBy: order => order.Steps[0].At)
        .OrderedIndex(ByDeletion, order => order.DeleteAt);

    /// <summary>Returns an order that a customer may see; otherwise, null.</summary>
    public async Task<Order?> FindAsync(string orderId, CancellationToken cancellationToken = default)
        => Guid.TryParseExact(orderId, "N", out _) && await store.GetAsync<Order>(orderId, cancellationToken) is { UserId: not null } order
            ? order : null;

    /// <summary>Returns a page of a customer's orders, newest first.</summary>
    public Task<Page<KeyValuePair<string, Order>>> ListAsync(string userId, string? cursor, int limit, CancellationToken cancellationToken)
        => store.ListAsync<Order>(OfCustomer, userId, cursor, limit, descending: true, cancellationToken);

    /// <summary>Stores a new order, and publishes its event.</summary>
    /// <returns>false if the order has already ended, because its reservation was overdue.</returns>
    public static async Task<bool> TryPlaceAsync(IRedisTransaction tx, Order order, Recipient recipient)
    {
        if (await tx.GetAsync<Order>(order.OrderId) is { } earlier)
        {
            return earlier.UserId is not null;
        }
        tx.Set(order.OrderId, order);
        tx.Set(order.OrderId, recipient);
        tx.Publish(new OrderPlaced(order.OrderId, order.UserId!, order.Total, order.Lines));
        return true;
    }

    /// <summary>Passes an event to an order's state machine, and commits the result. The state machine tolerates duplicates.</summary>
    public Task ApplyAsync(string orderId, object happened, CancellationToken cancellationToken)
        => store.TransactAsync(tx => ApplyAsync(tx, orderId, happened), new() { IsRepeatable = true }, cancellationToken);

    /// <summary>Passes an event to an order's state machine, as a part of a transaction.</summary>
    public async Task ApplyAsync(IRedisTransaction tx, string orderId, object happened)
    {
        var (stored, now) = (await tx.GetAsync<Order>(orderId), clock.GetUtcNow());
        var (order, events) = (stored ?? Order.Missing(orderId, now)).On(happened, now);
        // The event id becomes the Message-ID. A region failover can undo this step after the email was sent, so the repeated step must
        // produce the same id.
        Array.ForEach(events, e => tx.Publish(e, eventId: e is EmailRequested ? $"{orderId}-{order.Status}".ToLowerInvariant() : null));
        if (order.Status == stored?.Status)
        {
            return;
        }
        if (order.IsOpen)
        {
            tx.Schedule(new PaymentOverdue(orderId), options.Value.PaymentTimeout, key: orderId);
        }
        else
        {
            var isPaid = order.Status is OrderStatus.Confirmed or OrderStatus.Refunded;
            order = order with { DeleteAt = now + (isPaid ? options.Value.RetentionPeriod : OrderOptions.UnpaidRetentionPeriod) };
            tx.CancelScheduled<PaymentOverdue>(orderId);
        }
        tx.Set(orderId, order);
        tx.Send(new OrderChanged(orderId));
    }

    public Task HandleAsync(PaymentResult message, IRedisTransaction tx, EventContext context) => ApplyAsync(tx, message.OrderId, message);

    public Task HandleAsync(ReservationOverdue message, IRedisTransaction tx, EventContext context)
        => ApplyAsync(tx, message.OrderId, message);

    /// <summary>
    /// Deletes the personal data of an order that has ended. Its status remains, so that a late payment is still refunded.
    /// </summary>
    public Task EraseAsync(string orderId, CancellationToken cancellationToken) => store.TransactAsync(async tx =>
    {
        if (await tx.GetAsync<Order>(orderId) is { } order)
        {
            Erase(tx, order);
            tx.Set(orderId, order with { UserId = null });
        }
    }, cancellationToken);

    /// <summary>Deletes the orders whose retention period is over.</summary>
    public async Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
    {
        while ((await store.ListAsync<Order>(ByDeletion, cancellationToken: cancellationToken)).Items
            .Where(item => item.Value.DeleteAt <= context.Occurrence).ToList() is { Count: > 0 } due)
        {
            await Task.WhenAll(due.Select(item => store.TransactAsync(async tx =>
            {
                if (await tx.GetAsync<Order>(item.Key) is { } order && order.DeleteAt <= context.Occurrence)
                {
                    Erase(tx, order);
                    tx.Delete<Order>(item.Key);
                }
            }, new() { IsRepeatable = true }, cancellationToken)));
        }
    }

    private static void Erase(IRedisTransaction tx, Order order)
    {
        tx.Delete<Recipient>(order.OrderId);
        tx.Send(new OrderChanged(order.OrderId));
    }
}
