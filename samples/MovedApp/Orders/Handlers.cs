using MediatR;

namespace MovedApp;

internal interface IOrdersCommand;

internal sealed record PlaceOrder(int Quantity) : IRequest<int>, IOrdersCommand;

internal sealed class OrdersTransaction<TRequest, TResponse>(OrdersDb db) : TransactionBehavior<TRequest, TResponse>(db)
    where TRequest : IOrdersCommand;

// The move has changed only the type of the bus.
internal sealed class PlaceOrderHandler(OrdersDb db, IEventBus<OrdersDb> bus, TimeProvider clock) : IRequestHandler<PlaceOrder, int>
{
    public async Task<int> Handle(PlaceOrder request, CancellationToken cancellationToken)
    {
        var payBy = clock.GetUtcNow().UtcDateTime.AddMinutes(15);
        var order = new Order { Tenant = Caller.Required.Tenant, Quantity = request.Quantity, PayBy = payBy };
        db.Orders.Add(order);
        await db.SaveChangesAsync(cancellationToken);
        await bus.PublishAsync(new OrderPlaced(order.Id, order.Quantity));
        return order.Id;
    }
}

internal sealed class AuditLog(OrdersDb db) : IIntegrationEventHandler<IntegrationEvent>
{
    public Task Handle(IntegrationEvent message)
    {
        var caller = Caller.Required;
        db.Audit.Add(new AuditEntry { Tenant = caller.Tenant, Text = $"{message.GetType().Name} by {caller.User ?? "a job"}" });
        return db.SaveChangesAsync();
    }
}
