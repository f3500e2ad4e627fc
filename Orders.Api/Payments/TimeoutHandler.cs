using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Orders.Payments;

/// <summary>
/// Ends the orders that are not paid in time. It has its own consumer group, so it also works while the group
/// <c>payments</c> is paused.
/// </summary>
internal sealed class TimeoutHandler(OrderStore orders, IPaymentGateway gateway, ILogger<TimeoutHandler> logger)
    : ITransactionalHandler<ReservationOverdue>, IEventHandler<PaymentOverdue>
{
    public Task HandleAsync(ReservationOverdue message, IRedisTransaction tx, EventContext context)
    {
        // This handler changes only Redis, so all of it is one transaction, which takes effect once.
        return orders.RemindAsync(tx, message.OrderId, message.Sku);
    }

    public async Task HandleAsync(PaymentOverdue message, EventContext context, CancellationToken cancellationToken)
    {
        var order = await orders.FindAsync(message.OrderId, cancellationToken);
        if (order is not { IsOpen: true })
        {
            return;
        }
        // The customer may have paid in time although the report has not arrived, for example because this service was down.
        var isAuthorized = await TryGetResultAsync(order.OrderId, cancellationToken);
        var trigger = isAuthorized is null ? OrderTrigger.PaymentOverdue : PaymentHandler.TriggerOf(isAuthorized);

        // A transaction can run twice, so the gateway is called before it. This final commit also marks the event as handled.
        await context.CommitAsync(tx => orders.ApplyAsync(tx, order.OrderId, trigger), cancellationToken);
    }

    private async Task<bool?> TryGetResultAsync(string orderId, CancellationToken cancellationToken)
    {
        try
        {
            return await gateway.GetResultAsync(orderId, cancellationToken);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            logger.LogWarning(
                "Order {OrderId} is cancelled, because the gateway did not answer: {Reason}", orderId, e.Message);
            return null;
        }
    }
}
