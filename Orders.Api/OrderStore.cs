using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Orders;

/// <summary>Specifies the result of <c>place-order.lua</c>.</summary>
internal enum PlaceOutcome
{
    Placed,

    /// <summary>A previous attempt has already placed the order.</summary>
    Existed,

    /// <summary>The order can no longer be placed, because its items are back in stock.</summary>
    Closed,

    /// <summary>A failover lost the reservation or the idempotency key.</summary>
    Unreserved,
}

/// <summary>
/// Stores orders in Redis. A single script stores an order and publishes its event, so that neither exists without the other. Another
/// script stores the outcome of the payment, requests the email and acknowledges the event.
/// </summary>
internal sealed class OrderStore(
    RedisDeployment redis, DurableWriter writer, StreamProducer producer, Inbox inbox, OrderKeys keys, IOptions<OrderOptions> options)
{
    private static readonly RedisScript s_place = RedisScript.Load<OrderStore>("place-order", repeatable: true);
    private static readonly RedisScript s_keepKey = RedisScript.Load<OrderStore>("keep-key", repeatable: true);
    private static readonly RedisScript s_close = RedisScript.Load<OrderStore>("close-order", repeatable: true);
    private static readonly RedisScript s_awaitPayment = RedisScript.Load<OrderStore>("await-payment", repeatable: true);
    private static readonly RedisScript s_cancel = RedisScript.Load<OrderStore>("cancel-order", repeatable: true);
    private static readonly RedisScript s_settle = RedisScript.Load<OrderStore>("settle-order", repeatable: true);
    private static readonly RedisScript s_delete = RedisScript.Load<OrderStore>("delete-order", repeatable: true);

    // Longer than the maximum duration of a request.
    private static readonly TimeSpan s_closedFor = TimeSpan.FromDays(1);

    public async Task<Order?> FindAsync(string orderId, CancellationToken cancellationToken)
        => Order.FromHash(orderId, await redis.RunAsync(keys.Order(orderId),
            database => database.HashGetAllAsync(keys.Order(orderId), CommandFlags.DemandMaster), repeatable: true, cancellationToken));

    /// <summary>
    /// Returns the order if a previous request has placed it; otherwise, null. Waits until the order has reached the requested durability
    /// level.
    /// </summary>
    public async Task<Order?> FindPlacedAsync(string orderId, Durability level, CancellationToken cancellationToken)
        // Without fields, the script only rewrites an existing order. If there is none, it writes nothing.
        => await EvaluateAsync(
            s_place, [keys.Order(orderId), keys.Closed(orderId)], [orderId, "", 0], level, cancellationToken) == "existed"
            ? await FindAsync(orderId, cancellationToken) : null;

    /// <summary>Returns a page of a customer's orders, newest first.</summary>
    /// <param name="userId">The customer's ID.</param>
    /// <param name="before">The last order ID on the previous page, or null for the first page.</param>
    /// <param name="limit">The maximum number of orders.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task<OrderPage> ListAsync(string userId, string? before, int limit, CancellationToken cancellationToken)
    {
        var lists = keys.Partitions.Select(partition => keys.OfCustomer(userId, partition));
        var found = await Task.WhenAll(lists.Select(list => redis.RunAsync(list, database => database.SortedSetRangeByValueAsync(
            list, max: before, exclude: before is null ? Exclude.None : Exclude.Stop, order: StackExchange.Redis.Order.Descending,
            take: limit + 1, flags: CommandFlags.DemandMaster), repeatable: true, cancellationToken)));
        var ids = found.SelectMany(some => some).Select(id => (string)id!).OrderDescending(StringComparer.Ordinal).ToList();
        var orders = await Task.WhenAll(ids.Take(limit).Select(id => FindAsync(id, cancellationToken)));
        return new OrderPage([.. orders.OfType<Order>().Select(order => order.ToView())], ids.Count > limit ? ids[limit - 1] : null);
    }

    /// <summary>Stores the order and publishes its event.</summary>
    /// <param name="order">The order.</param>
    /// <param name="idempotencyKey">The Redis key of the idempotency key, or null if there is none.</param>
    /// <param name="receipts">The reservation's receipts.</param>
    /// <param name="level">The required durability level.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="NotDurableException">The order was placed, but has not reached the required durability level.</exception>
    public async Task<PlaceOutcome> PlaceAsync(
        Order order, RedisKey? idempotencyKey, IReadOnlyList<string> receipts, Durability level, CancellationToken cancellationToken)
    {
        var partition = keys.PartitionOf(order.OrderId);
        await producer.EnsurePartitionsAsync(keys.OrderPlaced, cancellationToken);
        using var append = producer.PrepareAppend(keys.OrderPlaced, order.ToEvent(), EventIdOf(order), order.PlacedAt);
        var keyWindow = (long)options.Value.IdempotencyWindow.TotalMilliseconds;
        // In a cluster, the script cannot access keys in other partitions. The idempotency key must therefore be durable before the script
        // runs.
        if (redis.IsCluster && idempotencyKey is { } other
            && (int)await writer.EvaluateAsync(s_keepKey, [other], [keyWindow], level, cancellationToken) == 0)
        {
            return PlaceOutcome.Unreserved;
        }
        var key = redis.IsCluster ? null : idempotencyKey;
        var fields = order.ToHash();
        try
        {
            var outcome = await EvaluateAsync(s_place,
                [keys.Order(order.OrderId), keys.Closed(order.OrderId), append.Stream, keys.Unsettled(partition),
                    keys.OfCustomer(order.UserId, partition), .. key is { } claimed ? new[] { claimed } : [],
                    .. redis.IsCluster ? [] : receipts.Select(receipt => (RedisKey)receipt)],
                [order.OrderId, key is null ? "" : keyWindow, fields.Length, .. fields, .. append.Fields], level, cancellationToken);
            return Enum.Parse<PlaceOutcome>(outcome!, ignoreCase: true);
        }
        catch (Exception e)
        {
            append.Failed(e);
            throw;
        }
    }

    /// <summary>Returns the ID of an order's event, which stays the same if the event is published again.</summary>
    public static string EventIdOf(Order order) => $"{order.OrderId}-placed";

    /// <summary>
    /// Marks an order as awaiting its payment, and schedules its cancellation after <see cref="OrderOptions.PaymentTimeout"/>. Has no
    /// effect if the order has any status other than <see cref="OrderStatus.Placed"/>.
    /// </summary>
    public async Task AwaitPaymentAsync(string orderId, CancellationToken cancellationToken)
    {
        using var timeout = producer.PrepareSchedule(
            keys.PaymentResult, new PaymentResult(orderId), options.Value.PaymentTimeout, $"{orderId}-timeout");
        await redis.EvaluateAsync(s_awaitPayment, [keys.Order(orderId), keys.Unsettled(keys.PartitionOf(orderId)), .. timeout.Keys],
            [orderId, .. timeout.Arguments], cancellationToken);
    }

    /// <summary>
    /// Ensures that an order can no longer be confirmed, so that its items can return to stock. <see cref="SettleAsync"/> completes the
    /// cancellation.
    /// </summary>
    /// <returns>true if the order is being cancelled; false if it is not awaiting its payment.</returns>
    public async Task<bool> CancelAsync(string orderId, CancellationToken cancellationToken)
        => (bool)await writer.EvaluateAsync(s_cancel, [keys.Order(orderId)], [], options.Value.Durability, cancellationToken);

    /// <summary>
    /// Stores the outcome of the payment, requests the email and acknowledges the event in a single script. Requests at most one email per
    /// address about unpaid orders in each <see cref="OrderOptions.DeclineMailInterval"/>.
    /// </summary>
    /// <returns>false if the order had already been settled; otherwise, true.</returns>
    /// <exception cref="RedisServerException">The order cannot be confirmed, because it is being cancelled.</exception>
    public async Task<bool> SettleAsync<T>(StreamMessage<T> cause, Order order, CancellationToken cancellationToken)
        where T : class
    {
        var status = order.StatusName;
        // The event ID, which becomes the email's Message-ID, is the same in each attempt.
        using var append = order.Status is OrderStatus.Confirmed or OrderStatus.Refunded
            || await ClaimDeclineMailAsync(order, cancellationToken)
            ? producer.PrepareAppend(keys.Email, order.ToMail(), $"{order.OrderId}-{status}") : null;
        var partition = keys.PartitionOf(order.OrderId);
        // There is no need to wait for the replicas. If a failover loses this write, it also loses the acknowledgement, so the event is
        // handled again. The mailer sends the email only after the replicas have the request.
        var result = await inbox.CommitAsync(
            cause, s_settle, [keys.Order(order.OrderId), keys.Unsettled(partition), keys.Settled(partition)],
            [status, order.OrderId], append is null ? [] : [append], Durability.Memory, cancellationToken);
        return result.IsFirst && (int)result.Value == 1;
    }

    private async Task<bool> ClaimDeclineMailAsync(Order order, CancellationToken cancellationToken)
    {
        var key = OrderKeys.DeclineMail(order.Email);
        var earlier = await redis.RunAsync(key, database => database.StringSetAndGetAsync(
            key, order.OrderId, options.Value.DeclineMailInterval, when: When.NotExists), repeatable: true, cancellationToken);
        // If the payment is settled again after a crash, the order has already claimed the email.
        return earlier.IsNull || earlier == order.OrderId;
    }

    /// <summary>Returns whether the order has been placed. If it has not, closes the order, so that it can never be placed.</summary>
    public async Task<bool> CloseUnlessPlacedAsync(string orderId, CancellationToken cancellationToken)
        => await EvaluateAsync(s_close, [keys.Order(orderId), keys.Closed(orderId)], [(long)s_closedFor.TotalMilliseconds],
            options.Value.Durability, cancellationToken) == "placed";

    /// <summary>Deletes a settled order.</summary>
    /// <param name="order">The order.</param>
    /// <param name="settledEntry">The ID of its entry in the stream of settled orders. If empty, the entry is removed later.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the order was deleted; false if it is not settled.</returns>
    public async Task<bool> DeleteAsync(Order order, RedisValue settledEntry, CancellationToken cancellationToken)
    {
        var partition = keys.PartitionOf(order.OrderId);
        return await EvaluateAsync(s_delete, [keys.Order(order.OrderId), keys.Settled(partition), keys.OfCustomer(order.UserId, partition)],
            [order.OrderId, settledEntry], options.Value.Durability, cancellationToken) == "deleted";
    }

    private async Task<string?> EvaluateAsync(
        RedisScript script, RedisKey[] scriptKeys, RedisValue[] arguments, Durability level, CancellationToken cancellationToken)
        => (string?)await writer.EvaluateAsync(script, scriptKeys, arguments, level, cancellationToken);
}

/// <summary>A page of a customer's orders, newest first.</summary>
/// <param name="Orders">The orders.</param>
/// <param name="Next">The cursor for the next page, or null if this is the last page.</param>
internal sealed record OrderPage(IReadOnlyList<OrderView> Orders, string? Next);
