using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Orders.Payments;

/// <summary>
/// Calls the payment gateway, and passes its answers to the order. <see cref="Order.On"/> maps them to a status.
/// </summary>
internal sealed class PaymentHandler(OrderStore orders, IPaymentGateway gateway)
    : IEventHandler<OrderPlaced>, ITransactionalHandler<PaymentResult>, IEventHandler<RefundRequested>
{
    public static OrderTrigger TriggerOf(bool? isAuthorized) => isAuthorized switch
    {
        true => OrderTrigger.PaymentAuthorized,
        false => OrderTrigger.PaymentDeclined,
        null => OrderTrigger.PaymentPending,
    };

    public async Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken)
    {
        var order = await orders.FindAsync(message.OrderId, cancellationToken);
        bool? isAuthorized;
        if (order is { IsOpen: true })
        {
            using var span = Tracing.Source.StartActivity("authorize payment");
            isAuthorized = await gateway.AuthorizeAsync(order.OrderId, order.Total, cancellationToken);
        }
        else
        {
            // An order that has ended must not be charged. But an earlier attempt may have charged it, which needs a refund.
            isAuthorized = await gateway.GetResultAsync(message.OrderId, cancellationToken);
            if (order is null && isAuthorized == true)
            {
                orders.ThrowIfBeyondRetention(message.OrderId, context.OccurredAt);
            }
        }

        // A transaction can run twice, so the gateway is called before it. This final commit also marks the event as handled.
        await context.CommitAsync(tx => orders.ApplyAsync(tx, message.OrderId, TriggerOf(isAuthorized)), cancellationToken);
    }

    public async Task HandleAsync(PaymentResult message, IRedisTransaction tx, EventContext context)
    {
        // This handler changes only Redis, so all of it is one transaction, which takes effect once.
        var trigger = TriggerOf(message.IsAuthorized);
        var order = await orders.ApplyAsync(tx, message.OrderId, trigger);
        if (!order.WasPlaced && message.IsAuthorized)
        {
            orders.ThrowIfBeyondRetention(message.OrderId, message.RequestedAt);
        }
    }

    public async Task HandleAsync(RefundRequested message, EventContext context, CancellationToken cancellationToken)
    {
        // The refund is outside Redis, so it comes first. After a crash before the final commit, both are repeated.
        await gateway.RefundAsync(message.OrderId, cancellationToken);
        await context.CommitAsync(
            tx => orders.ApplyAsync(tx, message.OrderId, OrderTrigger.PaymentRefunded),
            cancellationToken);
    }
}
