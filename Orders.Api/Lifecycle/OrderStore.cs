using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders;

/// <summary>Reads and changes orders. One transaction updates an order, publishes its events and sets its timer.</summary>
internal sealed class OrderStore(IRedisStore store, IOptions<OrderOptions> options, TimeProvider clock)
{
    /// <summary>The index of the orders that were paid, sorted by the time of their last step.</summary>
    public static readonly OrderedIndex<Order, DateTimeOffset> Paid =
        new("paid", order => order.WasPaid ? order.ChangedAt : null);

    /// <summary>
    /// The index of the orders that have ended without a payment, sorted by the time of their last step.
    /// </summary>
    public static readonly OrderedIndex<Order, DateTimeOffset> Unpaid =
        new("unpaid", order => order.HasEndedUnpaid ? order.ChangedAt : null);

    private static readonly RecordIndex<Order, string, DateTimeOffset> s_ofCustomer =
        new("of-customer", order => order.UserId, orderBy: order => order.PlacedAt);

    public static void DeclareIndexes(RecordBuilder<Order> record)
    {
        record.Index(s_ofCustomer);
        record.Index(Paid);
        record.Index(Unpaid);
    }

    /// <summary>Returns an order that a customer may see; otherwise, null.</summary>
    public async Task<Order?> FindAsync(string orderId, CancellationToken cancellationToken = default)
    {
        if (!Guid.TryParseExact(orderId, "N", out _))
        {
            return null;
        }
        var order = await store.GetAsync<Order>(orderId, cancellationToken);
        return order?.UserId is null ? null : order;
    }

    /// <summary>Returns a page of a customer's orders, newest first.</summary>
    public Task<Page<KeyValuePair<string, Order>>> ListAsync(
        string userId,
        string? cursor,
        int limit,
        CancellationToken cancellationToken)
    {
        return store.Query(s_ofCustomer, userId).Descending().ToPageAsync(limit, cursor, cancellationToken);
    }

    /// <summary>Passes a trigger to an order's state machine, and commits the result.</summary>
    /// <returns>The order afterwards.</returns>
    public Task<Order> ApplyAsync(string orderId, OrderTrigger trigger, CancellationToken cancellationToken)
    {
        return store.TransactAsync(tx => ApplyAsync(tx, orderId, trigger), cancellationToken);
    }

    /// <summary>Passes a trigger to an order's state machine, as a part of a transaction.</summary>
    /// <returns>The order afterwards.</returns>
    public Task<Order> ApplyAsync(IRedisTransaction tx, string orderId, OrderTrigger trigger)
    {
        return ChangeAsync(tx, orderId, (order, now) => order.On(trigger, now));
    }

    /// <summary>Refuses to handle a payment whose order may have been deleted because of its age.</summary>
    /// <exception cref="PermanentFailureException">An operator must decide about the payment.</exception>
    public void ThrowIfBeyondRetention(string orderId, DateTimeOffset placedAt)
    {
        if (placedAt < clock.GetUtcNow() - options.Value.RetentionPeriod)
        {
            throw new PermanentFailureException(
                $"Order {orderId} may have been delivered and deleted. Check whether its payment needs a refund.");
        }
    }

    /// <summary>Passes a reminder about reserved items to an order's state machine, as a part of a transaction.</summary>
    public Task RemindAsync(IRedisTransaction tx, string orderId, string sku)
    {
        return ChangeAsync(tx, orderId, (order, now) => order.OnReminder(sku, now));
    }

    /// <summary>Deletes the personal data of an order. Its status remains, so that a late payment is still refunded.</summary>
    public Task EraseAsync(string orderId, CancellationToken cancellationToken)
    {
        return store.TransactAsync(async tx =>
        {
            var order = await tx.GetAsync<Order>(orderId);
            if (order is null)
            {
                return;
            }
            tx.Set(orderId, order with { UserId = null });
            tx.Delete<Recipient>(orderId);
            tx.Broadcast(new OrderChanged(orderId));
        }, cancellationToken);
    }

    /// <summary>Deletes an order, unless its status has changed since it was read.</summary>
    /// <remarks>The transaction is repeatable, because a job deletes many orders, and a second deletion does no harm.</remarks>
    public Task DeleteAsync(Order order, CancellationToken cancellationToken)
    {
        return store.TransactAsync(async tx =>
        {
            var current = await tx.GetAsync<Order>(order.OrderId);
            if (current?.Status != order.Status)
            {
                return;
            }
            tx.Delete<Order>(order.OrderId);
            tx.Delete<Recipient>(order.OrderId);
        }, new() { IsRepeatable = true }, cancellationToken);
    }

    private static void Publish(IRedisTransaction tx, OrderChange change)
    {
        // The event id becomes the Message-ID. A region failover can undo a step after its email was sent, so the repeated step must
        // produce the same id.
        var emailId = $"{change.Order.OrderId}-{change.Order.Status}".ToLowerInvariant();
        foreach (var message in change.Events)
        {
            tx.Publish(message, eventId: message is EmailRequested ? emailId : null);
        }
    }

    private async Task<Order> ChangeAsync(
        IRedisTransaction tx,
        string orderId,
        Func<Order, DateTimeOffset, OrderChange> decide)
    {
        var stored = await tx.GetAsync<Order>(orderId);
        var now = clock.GetUtcNow();
        var change = decide(stored ?? Order.Missing(orderId, now), now);
        var order = change.Order;
        Publish(tx, change);
        if (order.Status != stored?.Status)
        {
            tx.Set(orderId, order);
            tx.Broadcast(new OrderChanged(orderId));
        }

        if (order.Status == OrderStatus.AwaitingPayment)
        {
            // Each reminder sets this timer again, so the order ends even if an earlier timer or its event was deleted.
            var dueAt = order.PlacedAt + options.Value.PaymentTimeout;
            tx.Schedule(new PaymentOverdue(orderId), dueAt, key: orderId);
        }
        else if (stored?.Status == OrderStatus.AwaitingPayment)
        {
            tx.CancelScheduled<PaymentOverdue>(orderId);
        }
        return order;
    }
}
