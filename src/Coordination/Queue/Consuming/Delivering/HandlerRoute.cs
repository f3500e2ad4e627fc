using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Queue;

/// <summary>The route to a class of the application, which may also be an <see cref="IGiveUpHandler{T}"/>.</summary>
internal abstract class HandlerRoute<T, THandler>(EventType type, IServiceScopeFactory scopes) : EventRoute(type)
    where T : class
    where THandler : notnull
{
    public override bool HasGiveUpHandler => typeof(THandler).IsAssignableTo(typeof(IGiveUpHandler<T>));

    public override async Task<DeliveryDecision> GiveUpAsync(Delivery delivery)
    {
        if (HasGiveUpHandler && await delivery.IsInInboxAsync(scopes).ConfigureAwait(false))
        {
            return delivery.Handled();
        }

        if (HasGiveUpHandler && !delivery.KeepsCrashing)
        {
            await CallAsync(delivery, NotifyAsync).ConfigureAwait(false);
        }

        return delivery.DeadLettered(delivery.Attempts);

        Task NotifyAsync(THandler handler) => ((IGiveUpHandler<T>)handler)
            .HandleGiveUpAsync((T)delivery.Event!, delivery.Context, delivery.GiveUpReason!, delivery.Token);
    }

    protected Task<DeliveryDecision> CallAsync(Delivery delivery, Func<THandler, Task> callAsync)
    {
        delivery.Run.CurrentHandler = delivery;
        if (delivery.Group.Pipeline.IsEmpty)
        {
            return delivery.CallAsync(scopes, CreateAndCallAsync);
        }

        return delivery.CallAsync(scopes, scope => delivery.RunPipelineAsync(scope, Describe(delivery), () => CreateAndCallAsync(scope)));

        Task CreateAndCallAsync(IServiceProvider scope) => callAsync(scope.GetRequiredService<THandler>());
    }

    private WorkContext Describe(Delivery delivery)
    {
        var context = new WorkContext
        {
            Kind = delivery.IsGivingUp ? WorkKind.GiveUp : WorkKind.Event,
            Name = delivery.Group.Name,
            Id = delivery.Context.EventId,
            Type = typeof(T),
            Headers = delivery.Context.Headers,
        };
        return IsBatched && !delivery.IsGivingUp ? context with { Kind = WorkKind.Batch, Id = null } : context;
    }
}

/// <summary>The route to an <see cref="IEventHandler{T}"/>.</summary>
internal sealed class EventHandlerRoute<T, THandler>(EventType type, IServiceScopeFactory scopes)
    : HandlerRoute<T, THandler>(type, scopes)
    where T : class
    where THandler : IEventHandler<T>
{
    public override Task<DeliveryDecision> HandleAsync(Delivery delivery)
        => CallAsync(delivery, handler => handler.HandleAsync((T)delivery.Event!, delivery.Context, delivery.Token));
}

/// <summary>The route to an <see cref="IBatchHandler{T}"/>, which gets a single delivery as a batch of one.</summary>
internal sealed class BatchHandlerRoute<T, THandler>(EventType type, IServiceScopeFactory scopes)
    : HandlerRoute<T, THandler>(type, scopes), IBatchRoute
    where T : class
    where THandler : IBatchHandler<T>
{
    public override Task<DeliveryDecision> HandleAsync(Delivery delivery)
        => HandleAsync(new BatchDelivery([delivery]));

    public Task<DeliveryDecision> HandleAsync(BatchDelivery batch)
        => CallAsync(batch.First, handler => handler.HandleAsync(new EventBatch<T>(batch), batch.First.Token));
}
