using System.Diagnostics.CodeAnalysis;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// An event that is read without a consumer group, either from a stream or from a journal that your application maintains.
/// </summary>
public sealed class RecordedEvent
{
    private readonly NameValueEntry[] _fields;

    private RecordedEvent(string entryId, NameValueEntry[] fields)
    {
        _fields = fields;
        EntryId = entryId;
        EventId = (string?)StreamFields.Find(fields, StreamFields.RawEventId);
        EventType = (string?)StreamFields.Find(fields, StreamFields.RawEventType);
        OccurredAt = StreamFields.OccurredAtOf(entryId, fields);
    }

    /// <summary>Gets the id of the stream entry. The value is empty for an event from a journal.</summary>
    public string EntryId { get; }

    /// <summary>Gets the id of the event; null if the entry does not contain it.</summary>
    public string? EventId { get; }

    /// <summary>Gets the name of the event; null if the entry does not contain it.</summary>
    public string? EventType { get; }

    /// <summary>
    /// Gets the time when the event happened, by the producer's clock. If the entry does not contain this time, returns the time when the
    /// entry was appended.
    /// </summary>
    public DateTimeOffset OccurredAt { get; }

    /// <summary>Creates events from stream entries, such as the result of <c>XRANGE</c>.</summary>
    public static IReadOnlyList<RecordedEvent> From(IEnumerable<StreamEntry> entries)
        => [.. entries.Select(e => new RecordedEvent((string)e.Id!, e.Values))];

    /// <summary>Creates an event from the fields that <see cref="FieldsOf{T}"/> returned.</summary>
    public static RecordedEvent From(IReadOnlyDictionary<string, string> fields)
    {
        ArgumentNullException.ThrowIfNull(fields);
        return new RecordedEvent("", [.. fields.Select(f => new NameValueEntry(StreamFields.Raw(f.Key), f.Value))]);
    }

    /// <summary>
    /// Returns the fields of an event, so that you can store them in your own journal. The fields are the same as in a stream, but without
    /// the trace context.
    /// </summary>
    /// <param name="topic">The topic of the event. Its key is ignored.</param>
    /// <param name="value">The event.</param>
    /// <param name="eventId">The id of the event.</param>
    /// <param name="occurredAt">The time when the event happened.</param>
    public static Dictionary<string, string> FieldsOf<T>(StreamTopic<T> topic, T value, string eventId, DateTimeOffset occurredAt)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentNullException.ThrowIfNull(value);
        ArgumentException.ThrowIfNullOrWhiteSpace(eventId);
        List<RedisValue> fields = [];
        StreamFields.AddMetadata(fields, eventId, topic.EventType, topic.SchemaVersion, occurredAt);
        topic.Encode(value, fields);
        return fields.Chunk(2).ToDictionary(pair => (string)pair[0]!, pair => (string)pair[1]!);
    }

    /// <summary>Decodes the event if its name matches the event name of <paramref name="topic"/>.</summary>
    /// <returns>true if the names match; otherwise, false.</returns>
    /// <exception cref="StreamDecodeException">The names match, but the event cannot be decoded.</exception>
    public bool TryDecode<T>(StreamTopic<T> topic, [NotNullWhen(true)] out T? value)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        value = EventType == topic.EventType ? topic.Decode(_fields) : null;
        return value is not null;
    }
}
