using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Orders.Payments;

/// <summary>Calls the payment gateway, and passes its answers to the order. <see cref="Order.On"/> decides what they mean.</summary>
internal sealed class PaymentHandler(OrderStore orders, IPaymentGateway gateway, ILogger<PaymentHandler> logger)
    : IEventHandler<OrderPlaced>, IEventHandler<PaymentOverdue>, IEventHandler<RefundRequested>
{
    public async Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken)
    {
        var orderId = message.OrderId;
        bool? isAuthorised;
        try
        {
            isAuthorised = await gateway.AuthoriseAsync(orderId, message.TotalCost, cancellationToken);
        }
        catch
        {
            // The event is retried. Until then, the order awaits its payment, so that it ends in time.
            await orders.ApplyAsync(orderId, new PaymentResult(orderId), cancellationToken);
            throw;
        }
        await context.CommitAsync(tx => orders.ApplyAsync(tx, orderId, new PaymentResult(orderId, isAuthorised)), cancellationToken);
    }

    public async Task HandleAsync(PaymentOverdue message, EventContext context, CancellationToken cancellationToken)
    {
        // The customer may have paid in time although the report has not arrived, for example because this service was down.
        bool? isAuthorised = null;
        if (await orders.FindAsync(message.OrderId, cancellationToken) is { IsOpen: true } order)
        {
            try
            {
                isAuthorised = await gateway.AuthoriseAsync(order.OrderId, order.Total, cancellationToken);
            }
            catch (Exception e) when (!cancellationToken.IsCancellationRequested)
            {
                logger.LogWarning("Order {OrderId} is cancelled, because the gateway did not answer: {Reason}", order.OrderId, e.Message);
            }
        }
        object happened = isAuthorised is null ? message : new PaymentResult(message.OrderId, isAuthorised);
        await context.CommitAsync(tx => orders.ApplyAsync(tx, message.OrderId, happened), cancellationToken);
    }

    public async Task HandleAsync(RefundRequested message, EventContext context, CancellationToken cancellationToken)
    {
        await gateway.RefundAsync(message.OrderId, cancellationToken);
        await context.CommitAsync(tx => orders.ApplyAsync(tx, message.OrderId, new PaymentRefunded()), cancellationToken);
    }
}
