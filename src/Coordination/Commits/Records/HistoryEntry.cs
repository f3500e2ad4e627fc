namespace AspireRedis.Coordination;

/// <summary>An event in the history of a record.</summary>
/// <param name="Version">The version that the event has produced, starting at 1.</param>
/// <param name="Event">The event, after its upcast.</param>
/// <param name="EventId">The id of the published event.</param>
/// <param name="OccurredAt">The time at which the event was appended.</param>
public sealed record HistoryEntry(long Version, object Event, string EventId, DateTimeOffset OccurredAt);
