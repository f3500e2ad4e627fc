using AspireRedis.Coordination;

namespace MovedApp;

[RedisName("integration-event")]
internal record IntegrationEvent
{
    public Guid Id { get; init; } = Guid.NewGuid();
}

[RedisName("order-placed")]
internal sealed record OrderPlaced(int OrderId, int Quantity) : IntegrationEvent;

[RedisName("order-cancelled")]
internal sealed record OrderCancelled(int OrderId) : IntegrationEvent;

[RedisName("stock-taken")]
internal sealed record StockTaken(int Quantity) : IntegrationEvent;

internal interface IEventBus
{
    Task PublishAsync(IntegrationEvent message);
}

internal interface IIntegrationEventHandler<in TEvent>
{
    Task Handle(TEvent message);
}
