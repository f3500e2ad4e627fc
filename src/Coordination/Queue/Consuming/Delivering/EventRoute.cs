namespace AspireRedis.Coordination.Queue;

/// <summary>The code that a consumer group runs for one event type. Each kind of work has a subclass.</summary>
internal abstract class EventRoute(EventType type)
{
    public EventType Type => type;

    public bool IsBatched => this is IBatchRoute;

    /// <summary>Gets a value indicating whether <see cref="GiveUpAsync"/> calls an <see cref="IGiveUpHandler{T}"/>.</summary>
    public virtual bool HasGiveUpHandler => false;

    /// <summary>Handles an event. If it throws, <see cref="EventRun.Decide"/> makes the decision.</summary>
    public abstract Task<DeliveryDecision> HandleAsync(Delivery delivery);

    /// <summary>Runs instead of <see cref="HandleAsync"/> if an earlier delivery has made the final commit.</summary>
    public virtual Task<DeliveryDecision> OnAlreadyCommittedAsync(Delivery delivery)
        => Task.FromResult(delivery.Handled());

    /// <summary>Runs after the last delivery has failed.</summary>
    public abstract Task<DeliveryDecision> GiveUpAsync(Delivery delivery);
}

/// <summary>A route that can handle several events with one commit.</summary>
internal interface IBatchRoute
{
    Task<DeliveryDecision> HandleAsync(BatchDelivery batch);
}
