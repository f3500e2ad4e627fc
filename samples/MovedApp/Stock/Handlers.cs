using MediatR;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

internal interface IStockCommand;

internal sealed record TakeStock(int Quantity) : IRequest, IStockCommand;

internal sealed class StockTransaction<TRequest, TResponse>(StockDb db) : TransactionBehavior<TRequest, TResponse>(db)
    where TRequest : IStockCommand;

internal sealed class OrderPlacedHandler(ISender sender) : IIntegrationEventHandler<OrderPlaced>
{
    public Task Handle(OrderPlaced message) => sender.Send(new TakeStock(message.Quantity));
}

// The move has changed only the type of the bus.
internal sealed class TakeStockHandler(StockDb db, IEventBus<StockDb> bus) : IRequestHandler<TakeStock>
{
    public async Task Handle(TakeStock request, CancellationToken cancellationToken)
    {
        var stock = await db.Stock.SingleAsync(cancellationToken);
        stock.Available -= request.Quantity;
        await bus.PublishAsync(new StockTaken(request.Quantity));
        await db.SaveChangesAsync(cancellationToken);
    }
}
