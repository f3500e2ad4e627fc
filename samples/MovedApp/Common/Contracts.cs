namespace MovedApp;

internal record IntegrationEvent
{
    public Guid Id { get; init; } = Guid.NewGuid();
}

internal sealed record OrderPlaced(int OrderId, int Quantity) : IntegrationEvent;

internal sealed record OrderCancelled(int OrderId) : IntegrationEvent;

internal sealed record StockTaken(int Quantity) : IntegrationEvent;

internal interface IEventBus
{
    Task PublishAsync(IntegrationEvent message);
}

internal interface IIntegrationEventHandler<in TEvent>
{
    Task Handle(TEvent message);
}
