namespace AspireRedis.Coordination;

/// <summary>An event that was scheduled and is not in its stream yet.</summary>
/// <param name="EventType">The name of the event, as in <see cref="EventOptions.Name"/>.</param>
/// <param name="Key">The key with which the event was scheduled or, if it has none, its event id.</param>
/// <param name="DueAt">The time when the event is due, by the server's clock.</param>
public sealed record ScheduledEvent(string EventType, string Key, DateTimeOffset DueAt);
