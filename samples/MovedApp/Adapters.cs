using AspireRedis.Coordination;

namespace MovedApp;

#region bus
internal sealed class OutboxEventBus(ShopDb db) : IEventBus
{
    public Task PublishAsync(IntegrationEvent message)
    {
        db.Publish(message);
        return Task.CompletedTask;
    }
}
#endregion

#region wrapper
internal sealed class InboxHandler<TEvent, THandler>(ShopDb db, THandler handler) : IEventHandler<TEvent>
    where TEvent : class
    where THandler : IIntegrationEventHandler<TEvent>
{
    public Task HandleAsync(TEvent message, EventContext context, CancellationToken cancellationToken)
        => context.CommitAsync(db, () => handler.Handle(message), cancellationToken);
}

internal static class SubscriptionExtensions
{
    public static RedisCoordinationBuilder AddSubscription<TEvent, THandler>(this RedisCoordinationBuilder redis, string group)
        where TEvent : class
        where THandler : class, IIntegrationEventHandler<TEvent>
    {
        redis.Services.AddScoped<THandler>();
        return redis.AddHandler<TEvent, InboxHandler<TEvent, THandler>>(group);
    }
}
#endregion
