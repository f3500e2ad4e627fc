using System.Diagnostics.CodeAnalysis;

namespace AspireRedis.Coordination;

/// <summary>Handles the events of one type for a consumer group. Each delivery gets the handler from its own service scope.</summary>
/// <typeparam name="T">The event type.</typeparam>
/// <remarks>
/// <para>
/// An event is delivered again if the handler throws or its instance crashes. Make its changes in the final commit,
/// <c>context.CommitAsync</c>, which takes effect once; see docs/explanation/once.md. Everything outside Redis happens
/// at least once, so pass
/// <see cref="EventContext.EventId"/> to other systems as an idempotency key.
/// </para>
/// <para>
/// If an event can never be handled, throw a <see cref="PermanentFailureException"/>. If it cannot be handled yet, throw a
/// <see cref="RetryLaterException"/>.
/// </para>
/// </remarks>
[SuppressMessage("Naming", "CA1711", Justification = "The usual term for this role. The rule reserves it for delegates.")]
public interface IEventHandler<in T>
    where T : class
{
    /// <summary>Handles one event. The final commit decides whether it is retried; without one, the task does.</summary>
    /// <param name="message">The event.</param>
    /// <param name="context">The id, the headers and the delivery count of the event.</param>
    /// <param name="cancellationToken">
    /// A token that is cancelled when the drain timeout or the handler timeout expires, or another instance takes over the event.
    /// </param>
    Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken);
}

/// <summary>Handles events that change only data in Redis. The library runs the handler as the final commit of the event.</summary>
/// <typeparam name="T">The event type.</typeparam>
[SuppressMessage("Design", "CA1033", Justification = "Only the library calls the method of the base interface.")]
public interface ITransactionalHandler<in T> : IEventHandler<T>
    where T : class
{
    /// <summary>Handles one event. Like the function of any transaction, it may run several times and must have no side effects.</summary>
    /// <param name="message">The event.</param>
    /// <param name="tx">The transaction. Its changes are committed once for each event.</param>
    /// <param name="context">The id, the headers and the delivery count of the event.</param>
    Task HandleAsync(T message, IRedisTransaction tx, EventContext context);

    Task IEventHandler<T>.HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
        => context.CommitAsync(tx => HandleAsync(message, tx, context), cancellationToken);
}

/// <summary>Lets an <see cref="IEventHandler{T}"/> react when its group gives up on an event, for example with a refund.</summary>
/// <typeparam name="T">The event type.</typeparam>
public interface IGiveUpHandler<in T>
    where T : class
{
    /// <summary>Runs after the last delivery has failed, and before the event becomes a dead letter.</summary>
    /// <remarks>
    /// This method follows the same rules as the handler, and gets as many attempts. It has a final commit of its own,
    /// which is not repeated if the event is requeued and fails again. The handler does not see the event again unless an
    /// operator requeues the dead letter, and confirms that; see <see cref="DeadLetter.IsCompensated"/>.
    /// The method is not called for an event that cannot be deserialized.
    /// </remarks>
    /// <param name="message">The event.</param>
    /// <param name="context">The id, the headers and the delivery count of the event.</param>
    /// <param name="reason">The reason, as it will appear in the dead letter.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task HandleGiveUpAsync(T message, EventContext context, string reason, CancellationToken cancellationToken);
}

/// <summary>Describes the delivery of an event. Immutable.</summary>
/// <param name="EventId">The id of the event, which is the same in every delivery.</param>
public sealed record EventContext(string EventId) : AttemptContext
{
    /// <summary>Gets the time when the event was published or, for a scheduled event, was due.</summary>
    public DateTimeOffset OccurredAt { get; init; }

    /// <summary>Gets the number of deliveries so far, including this one. Postponed and interrupted ones do not count.</summary>
    public long DeliveryCount { get; init; } = 1;

    /// <summary>Gets the headers that the publisher has set.</summary>
    public IReadOnlyDictionary<string, string> Headers { get; init; } = StreamFields.NoHeaders;

    /// <summary>Gets the fairness key; null if the type has none, and empty if it could not be determined.</summary>
    public string? FairnessKey { get; init; }

    /// <summary>Gets the name of the consumer group.</summary>
    public string Group { get; init; } = "";

    /// <summary>Gets the Redis key of the stream or partition that the event was read from.</summary>
    public string Stream { get; init; } = "";

    /// <summary>Gets the id of the entry in <see cref="Stream"/>.</summary>
    public string EntryId { get; init; } = "";

    /// <summary>Gets the number of times that the group was restarted or deleted before this delivery.</summary>
    internal long Generation { get; init; }
}
