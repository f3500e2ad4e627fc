namespace AspireRedis.Coordination;

/// <summary>An event as a projection receives it.</summary>
/// <typeparam name="T">The event type, or a union of event types.</typeparam>
public sealed class RecordEvent<T>
    where T : notnull
{
    private readonly HistoryEntry _entry;

    internal RecordEvent(string recordId, HistoryEntry entry)
    {
        RecordId = recordId;
        _entry = entry;
    }

    /// <summary>Gets the event, after its upcast.</summary>
    public T Event => (T)(Union.OfStruct(typeof(T))?.Wrap(_entry.Event) ?? _entry.Event);

    /// <summary>Gets the id of the record whose history contains the event.</summary>
    public string RecordId { get; }

    /// <summary>Gets the version of that record that the event has produced, starting at 1.</summary>
    public long Version => _entry.Version;

    /// <summary>Gets the time at which the event was appended, by the writer's clock. Only <see cref="Version"/> gives the order.</summary>
    public DateTimeOffset OccurredAt => _entry.OccurredAt;

    /// <summary>Gets the headers with which the event was appended.</summary>
    public IReadOnlyDictionary<string, string> Headers => _entry.Headers;
}
