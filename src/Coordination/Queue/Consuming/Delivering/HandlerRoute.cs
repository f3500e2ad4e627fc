using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Queue;

/// <summary>The route to a class of the application, which may also be an <see cref="IGiveUpHandler{T}"/>.</summary>
internal abstract class HandlerRoute<T, THandler>(EventType type, IServiceScopeFactory scopes) : EventRoute(type)
    where T : class
    where THandler : notnull
{
    public override async Task<EntryOutcome> GiveUpAsync(Delivery delivery, CancellationToken cancellationToken)
    {
        if (typeof(THandler).IsAssignableTo(typeof(IGiveUpHandler<T>))
            && !delivery.KeepsCrashing
            && !await HandlerScope.IsHandledInSqlAsync(scopes, delivery, cancellationToken).ConfigureAwait(false))
        {
            await CallAsync(delivery, NotifyAsync, cancellationToken).ConfigureAwait(false);
        }

        return EntryOutcome.DeadLettered;

        Task NotifyAsync(THandler handler) => ((IGiveUpHandler<T>)handler)
            .HandleGiveUpAsync((T)delivery.Event!, delivery.Context, delivery.GiveUpReason!, cancellationToken);
    }

    protected Task CallAsync(Delivery delivery, Func<THandler, Task> callAsync, CancellationToken cancellationToken)
        => delivery.CallAsync(scopes, scope => callAsync(scope.GetRequiredService<THandler>()), cancellationToken);
}

/// <summary>The route to an <see cref="IEventHandler{T}"/>.</summary>
internal sealed class EventHandlerRoute<T, THandler>(EventType type, IServiceScopeFactory scopes)
    : HandlerRoute<T, THandler>(type, scopes)
    where T : class
    where THandler : IEventHandler<T>
{
    public override Task HandleAsync(Delivery delivery, CancellationToken cancellationToken)
        => CallAsync(delivery, handler => handler.HandleAsync((T)delivery.Event!, delivery.Context, cancellationToken), cancellationToken);
}

/// <summary>The route to an <see cref="IBatchHandler{T}"/>, which gets a single delivery as a batch of one.</summary>
internal sealed class BatchHandlerRoute<T, THandler>(EventType type, IServiceScopeFactory scopes)
    : HandlerRoute<T, THandler>(type, scopes), IBatchRoute
    where T : class
    where THandler : IBatchHandler<T>
{
    public override Task HandleAsync(Delivery delivery, CancellationToken cancellationToken)
        => HandleAsync(new BatchDelivery([delivery]), cancellationToken);

    public Task HandleAsync(BatchDelivery batch, CancellationToken cancellationToken)
        => CallAsync(batch.First, handler => handler.HandleAsync(new EventBatch<T>(batch), cancellationToken), cancellationToken);
}
