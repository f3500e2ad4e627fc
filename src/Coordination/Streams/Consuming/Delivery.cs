namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>One call of a handler. The handler's transactions are its steps, so each of them takes effect once.</summary>
/// <param name="streamName">The name of the event's stream.</param>
/// <param name="value">The event.</param>
/// <param name="context">The context for the handler.</param>
/// <param name="options">The options of the group.</param>
internal sealed class Delivery(string streamName, object value, EventContext context, ConsumerGroupOptions options)
    : StepScope(context.Group, options.DeduplicationPeriod)
{
    private volatile Task? _handlerTask;

    public object Event => value;

    public EventContext Context => context;

    /// <summary>Gets the deployment that has the stream.</summary>
    public RedisDeployment? Deployment { get; init; }

    /// <summary>Gets the fence of the event's partition; null if several instances read the stream.</summary>
    public PartitionFence? Fence { get; init; }

    /// <summary>Gets or sets a value indicating whether the replicas have the event, so that its entry id cannot be reused.</summary>
    public bool IsDurable { get; set; }

    /// <summary>Gets a value indicating whether this is a call of an <see cref="IGiveUpHandler{T}"/>.</summary>
    public bool IsGivingUp { get; init; }

    /// <summary>Gets or sets the task that the handler has returned.</summary>
    public Task? HandlerTask
    {
        get => _handlerTask;
        set => _handlerTask = value;
    }

    /// <summary>Gets a value indicating whether a transaction has tried to acknowledge the event.</summary>
    public bool MayBeAcknowledged { get; private set; }

    /// <summary>Gets or sets a value indicating whether a transaction has acknowledged the event.</summary>
    public bool IsAcknowledged { get; set; }

    protected override string Identity => $"{streamName}\n{context.EventId}\n{IsGivingUp}\n{context.Epoch}";

    /// <summary>
    /// Returns true if a transaction in the event's partition may also acknowledge the event. This is safe only if the handler has returned
    /// the transaction's own task. Otherwise, a crash could lose the work that follows the transaction.
    /// </summary>
    public bool TryAcknowledgeWith(Task? transaction)
    {
        var isLastStep = transaction is not null && transaction == HandlerTask && !IsGivingUp && !options.DeleteHandled;
        MayBeAcknowledged |= isLastStep;
        return isLastStep;
    }
}
