namespace AspireRedis.Coordination.Queue;

/// <summary>The code that a consumer group runs for one event type. Handlers, jobs and processes each have a subclass.</summary>
internal abstract class EventRoute(EventType type)
{
    public EventType Type => type;

    public bool IsBatched => this is IBatchRoute;

    /// <summary>Handles an event. Throws if the event needs another delivery.</summary>
    public abstract Task HandleAsync(Delivery delivery, CancellationToken cancellationToken);

    /// <summary>Runs instead of <see cref="HandleAsync"/> if an earlier delivery has made the final commit.</summary>
    public virtual Task OnAlreadyCommittedAsync(Delivery delivery, CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Runs after the last delivery has failed. Returns whether the entry is skipped or becomes a dead letter.</summary>
    public abstract Task<EntryOutcome> GiveUpAsync(Delivery delivery, CancellationToken cancellationToken);

    /// <summary>Returns true if this instance can handle the events of a format.</summary>
    public virtual bool CanHandle(EventFormat format) => type.CanRead(format);
}

/// <summary>A route that can handle several events with one commit.</summary>
internal interface IBatchRoute
{
    Task HandleAsync(BatchDelivery batch, CancellationToken cancellationToken);
}
