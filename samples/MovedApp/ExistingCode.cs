using MediatR;
using Microsoft.EntityFrameworkCore;

// The move has changed nothing in this file.
namespace MovedApp;

internal record IntegrationEvent
{
    public Guid Id { get; init; } = Guid.NewGuid();
}

internal interface IEventBus
{
    Task PublishAsync(IntegrationEvent message);
}

internal interface IIntegrationEventHandler<in TEvent>
{
    Task Handle(TEvent message);
}

internal sealed record OrderPlaced(int OrderId, int Quantity) : IntegrationEvent;

internal sealed record OrderCancelled(int OrderId) : IntegrationEvent;

internal sealed record PlaceOrder(int Quantity) : IRequest<int>;

internal sealed record TakeStock(int Quantity) : IRequest;

internal sealed class PlaceOrderHandler(ShopDb db, IEventBus bus, TimeProvider clock) : IRequestHandler<PlaceOrder, int>
{
    public async Task<int> Handle(PlaceOrder request, CancellationToken cancellationToken)
    {
        var order = new Order { Quantity = request.Quantity, PayBy = clock.GetUtcNow().UtcDateTime.AddMinutes(15) };
        db.Orders.Add(order);
        await db.SaveChangesAsync(cancellationToken);
        await bus.PublishAsync(new OrderPlaced(order.Id, order.Quantity));
        return order.Id;
    }
}

internal sealed class OrderPlacedHandler(ISender sender) : IIntegrationEventHandler<OrderPlaced>
{
    public Task Handle(OrderPlaced message) => sender.Send(new TakeStock(message.Quantity));
}

internal sealed class TakeStockHandler(ShopDb db) : IRequestHandler<TakeStock>
{
    public async Task Handle(TakeStock request, CancellationToken cancellationToken)
    {
        var stock = await db.Stock.SingleAsync(cancellationToken);
        stock.Available -= request.Quantity;
        await db.SaveChangesAsync(cancellationToken);
    }
}
