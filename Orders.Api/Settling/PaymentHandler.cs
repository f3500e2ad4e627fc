using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Settling;

/// <summary>Authorizes payments. In production, use a payment provider's client.</summary>
internal interface IPaymentGateway
{
    /// <summary>
    /// Returns whether the payment is authorized, or null if it is pending. The provider then reports the result later. In production, the
    /// endpoint for these reports publishes a <see cref="PaymentResult"/>.
    /// </summary>
    /// <param name="idempotencyKey">
    /// The idempotency key, which is the same in each attempt, so that the provider charges the customer only once.
    /// </param>
    /// <param name="order">The order to pay.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<bool?> AuthoriseAsync(string idempotencyKey, Order order, CancellationToken cancellationToken);

    /// <summary>Refunds the payment of an order.</summary>
    /// <param name="idempotencyKey">
    /// The idempotency key, which is the same in each attempt, so that the provider refunds the payment only once.
    /// </param>
    /// <param name="order">The order.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task RefundAsync(string idempotencyKey, Order order, CancellationToken cancellationToken);
}

/// <summary>
/// Simulates payments. Authorizes all payments up to <see cref="OrderOptions.DeclineAbove"/>, either at once or after <see
/// cref="OrderOptions.PaymentDelay"/>.
/// </summary>
internal sealed class SimulatedPaymentGateway(StreamProducer producer, OrderKeys keys, IOptions<OrderOptions> options) : IPaymentGateway
{
    public async Task<bool?> AuthoriseAsync(string idempotencyKey, Order order, CancellationToken cancellationToken)
    {
        var isAuthorised = order.Total <= options.Value.DeclineAbove;
        if (options.Value.PaymentDelay == TimeSpan.Zero)
        {
            return isAuthorised;
        }
        await producer.ScheduleAsync(keys.PaymentResult, new PaymentResult(order.OrderId, isAuthorised), options.Value.PaymentDelay,
            idempotencyKey, cancellationToken);
        return null;
    }

    public Task RefundAsync(string idempotencyKey, Order order, CancellationToken cancellationToken) => Task.CompletedTask;
}

/// <summary>
/// Implements the consumer group <c>payments</c>, which charges the customer for a placed order, and then confirms, rejects or cancels the
/// order.
/// </summary>
internal sealed class PaymentHandler(
    OrderStore orders, IPaymentGateway gateway, InventoryClient inventory, ILogger<PaymentHandler> logger)
    : IStreamHandler<OrderPlaced>, IStreamHandler<PaymentResult>
{
    public const string Group = "payments";

    public async Task<HandlerResult> HandleAsync(StreamMessage<OrderPlaced> message, CancellationToken cancellationToken)
    {
        var orderId = message.Value.OrderId;
        var order = await FindAsync(orderId, cancellationToken);
        bool? isAuthorised = null;
        try
        {
            isAuthorised = await gateway.AuthoriseAsync(message.EventId, order, cancellationToken);
        }
        finally
        {
            if (isAuthorised is null)
            {
                // The payment is pending, or the gateway has failed and the event will be retried.
                await orders.AwaitPaymentAsync(orderId, cancellationToken);
            }
        }
        return isAuthorised is { } result
            ? await SettleAsync(message, order, result ? OrderStatus.Confirmed : OrderStatus.Rejected, cancellationToken)
            : HandlerResult.Handled;
    }

    public async Task<HandlerResult> HandleAsync(StreamMessage<PaymentResult> message, CancellationToken cancellationToken)
    {
        var (orderId, isAuthorised) = message.Value;
        if (isAuthorised is null && !await orders.CancelAsync(orderId, cancellationToken))
        {
            // The order was settled in time.
            return HandlerResult.Handled;
        }
        return await SettleAsync(message, await FindAsync(orderId, cancellationToken), isAuthorised switch
        {
            true => OrderStatus.Confirmed,
            false => OrderStatus.Rejected,
            null => OrderStatus.Cancelled,
        }, cancellationToken);
    }

    private async Task<Order> FindAsync(string orderId, CancellationToken cancellationToken)
        => await orders.FindAsync(orderId, cancellationToken)
            ?? throw new InvalidOperationException($"The order {orderId} does not exist, although its event does.");

    private async Task<HandlerResult> SettleAsync<T>(
        StreamMessage<T> cause, Order order, OrderStatus status, CancellationToken cancellationToken)
        where T : class
    {
        if (status != OrderStatus.Confirmed)
        {
            // Returns the items before the order is settled. After a crash, the event is handled again, and returning the items a second
            // time has no effect.
            await inventory.ReturnAsync(order, cancellationToken);
        }
        else if (order.Status is OrderStatus.Rejected or OrderStatus.Cancelled or OrderStatus.Refunded)
        {
            await gateway.RefundAsync($"{order.OrderId}-refund", order, cancellationToken);
            status = OrderStatus.Refunded;
        }
        if (await orders.SettleAsync(cause, order with { Status = status }, cancellationToken))
        {
            logger.LogDebug("Order {OrderId} is {Status}.", order.OrderId, status);
        }
        return HandlerResult.Acknowledged;
    }
}
