namespace AspireRedis.Coordination;

/// <summary>An event in the history of a record.</summary>
/// <param name="Version">The version that the event has produced, starting at 1. Only versions give the order of events.</param>
/// <param name="Event">The event, after its upcast; an <see cref="UnknownEvent"/> if this code has no fold for its type.</param>
/// <param name="EventId">The id of the published event.</param>
/// <param name="OccurredAt">The time at which the event was appended, by the clock of the appending instance.</param>
public sealed record HistoryEntry(long Version, object Event, string EventId, DateTimeOffset OccurredAt)
{
    /// <summary>Gets the headers that each <see cref="IHeaderSource"/> added when the event was appended.</summary>
    public IReadOnlyDictionary<string, string> Headers { get; init; } = StreamFields.NoHeaders;
}

/// <summary>Stands for an event whose type this code does not know, usually because a newer release has appended it.</summary>
/// <param name="TypeName">The stored name of the event's type, such as <c>ticket-escalated</c>.</param>
public sealed record UnknownEvent(string TypeName);
