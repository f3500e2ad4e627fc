using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

#region bus
internal interface IEventBus<TDb> : IEventBus;

internal sealed class OutboxEventBus<TDb>(TDb db) : IEventBus<TDb>
    where TDb : DbContext
{
    public Task PublishAsync(IntegrationEvent message)
    {
        db.Publish(message);
        return Task.CompletedTask;
    }
}
#endregion

#region wrapper
internal sealed class InboxHandler<TDb, TEvent, THandler>(TDb db, THandler handler) : IEventHandler<TEvent>
    where TDb : DbContext
    where TEvent : class
    where THandler : IIntegrationEventHandler<TEvent>
{
    public Task HandleAsync(TEvent message, EventContext context, CancellationToken cancellationToken)
        => context.CommitAsync(db, () => handler.Handle(message), cancellationToken);
}

internal static class Subscriptions
{
    public static void AddSubscription<TDb, TEvent, THandler>(
        this RedisCoordinationBuilder redis,
        string group,
        Action<ConsumerGroupOptions>? configure = null)
        where TDb : DbContext
        where TEvent : class
        where THandler : class, IIntegrationEventHandler<TEvent>
    {
        redis.Services.AddScoped<THandler>();
        redis.AddHandler<TEvent, InboxHandler<TDb, TEvent, THandler>>(group, configure);
    }
}
#endregion
