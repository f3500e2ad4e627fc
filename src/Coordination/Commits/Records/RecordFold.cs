using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>An event in the history of a record.</summary>
/// <param name="Version">The version that the event has produced, starting at 1.</param>
/// <param name="Event">The event, after its upcast.</param>
/// <param name="EventId">The id of the published event.</param>
/// <param name="OccurredAt">The time at which the event was appended.</param>
public sealed record HistoryEntry(long Version, object Event, string EventId, DateTimeOffset OccurredAt);

/// <summary>Applies events to the records of one type, and reads their histories.</summary>
/// <remarks>
/// A history is a Redis hash with one field for each event, named after its version. The field contains the event's
/// stream entry as a JSON object.
/// </remarks>
internal sealed class RecordFold
{
    private const int EventsPerRead = 100;

    public Dictionary<Type, Func<object?, object, object>> Starts { get; } = [];

    public Dictionary<Type, Func<object?, object, object>> Steps { get; } = [];

    public static RecordFold Of(RecordType type)
    {
        return type.Options.Fold
            ?? throw new InvalidOperationException(
                $"'{type.Name}' has no history. Declare StartsWith and Fold for it.");
    }

    public static string KeyOf(RecordType type, string id)
    {
        // This character ends the key in the address of a HashField.
        if (id.Contains('\0', StringComparison.Ordinal))
        {
            throw new ArgumentException(
                "The id of a record with a history must not contain a null character.",
                nameof(id));
        }

        return $"{type.Name}:history:{type.TagOf(id)}:{id}";
    }

    public static string AddressOf(RecordType type, string id, long version)
        => new HashField(KeyOf(type, id), version.ToString(CultureInfo.InvariantCulture)).Address;

    public static byte[] Encode(RedisValue[] fields)
        => JsonSerializer.SerializeToUtf8Bytes(ToTexts(fields), HeadersJson.Default.Headers);

    /// <summary>Returns the event types that a history can contain, by name.</summary>
    /// <exception cref="InvalidOperationException">A stored event could not be read back.</exception>
    public Dictionary<string, EventType> EventTypesIn(EventTypes events)
    {
        Dictionary<string, EventType> byName = [];
        foreach (var eventType in Starts.Keys.Concat(Steps.Keys).Select(events.Of).Distinct())
        {
            if (!byName.TryAdd(eventType.Name, eventType))
            {
                throw TypeName.Clash(eventType.Name, byName[eventType.Name].Type, eventType.Type);
            }
        }

        return byName;
    }

    /// <exception cref="InvalidOperationException">No function is declared for the event.</exception>
    public object Apply(object? state, object happened, EventTypes events)
    {
        var functions = state is null ? Starts : Steps;
        var actual = happened.GetType();
        foreach (var type in Reflected.AncestorsOf(actual).Prepend(actual))
        {
            // A derived event that is stored under a name of its own could not be read back as its base type.
            if (functions.TryGetValue(type, out var function) && events.Of(type) == events.Of(actual))
            {
                return function(state, happened)
                    ?? throw new InvalidOperationException($"The fold of {type} has returned null.");
            }
        }

        if (state is null)
        {
            throw new InvalidOperationException(
                $"The record does not exist, and its type declares no StartsWith for {actual}.");
        }

        throw new InvalidOperationException(
            $"The record already exists, and its type declares no Fold for {actual}.");
    }

    /// <summary>
    /// Replays the first <paramref name="count"/> events of a record, and returns the resulting state; null if the
    /// count is 0.
    /// </summary>
    /// <exception cref="InvalidDataException">An event is missing, or this code cannot read or apply it.</exception>
    public async Task<object?> FoldAsync(
        RecordType type,
        string id,
        long count,
        EventTypes events,
        Func<string, Task<StoredValue>> readAsync)
    {
        object? state = null;
        var history = ReadAsync(type, id, count, events, readAsync, isStrict: true);
        await foreach (var entry in history.ConfigureAwait(false))
        {
            try
            {
                // When the events were appended, each fold got a state that was read from JSON.
                state = type.Schema.RoundTrip(Apply(state, entry.Event, events));
            }
            catch (Exception e)
            {
                throw new InvalidDataException(
                    $"The fold of '{type.KeyOf(id)}' fails at event {entry.Version}. {e.Message}",
                    e);
            }
        }

        return state;
    }

    /// <summary>
    /// Reads the first events of a record. If <paramref name="isStrict"/> is true, an event with unknown properties
    /// counts as unreadable.
    /// </summary>
    /// <exception cref="InvalidDataException">An event is missing or cannot be read.</exception>
    public async IAsyncEnumerable<HistoryEntry> ReadAsync(
        RecordType type,
        string id,
        long count,
        EventTypes events,
        Func<string, Task<StoredValue>> readAsync,
        bool isStrict)
    {
        var eventTypes = EventTypesIn(events);
        long version = 0;
        while (version < count)
        {
            var size = (int)Math.Min(EventsPerRead, count - version);
            var reads = Enumerable.Range(1, size)
                .Select(offset => readAsync(AddressOf(type, id, version + offset)));
            foreach (var stored in await Task.WhenAll(reads).ConfigureAwait(false))
            {
                version++;
                yield return Decode(version, stored);
            }
        }

        HistoryEntry Decode(long number, StoredValue stored)
        {
            try
            {
                return DecodeEntry(number, stored, eventTypes, isStrict);
            }
            catch (Exception e) when (e is StreamDecodeException or JsonException)
            {
                throw new InvalidDataException($"Event {number} of '{type.KeyOf(id)}' cannot be read. {e.Message}", e);
            }
        }
    }

    private static HistoryEntry DecodeEntry(
        long version,
        StoredValue stored,
        Dictionary<string, EventType> eventTypes,
        bool isStrict)
    {
        var json = stored.Value ?? throw new JsonException("It was deleted.");
        var texts = JsonSerializer.Deserialize(json.Span, HeadersJson.Default.Headers)!;
        if (!eventTypes.TryGetValue(texts[StreamFields.EventType], out var eventType))
        {
            throw new JsonException("This code has no fold for its type.");
        }

        NameValueEntry[] fields = [.. texts.Select(text => new NameValueEntry(text.Key, text.Value))];
        var happened = eventType.Decode(fields);
        if (isStrict)
        {
            ThrowIfPartlyUnknown(fields, ToTexts(eventType.KnownPayloadOf(fields)));
        }

        var occurredAt = StreamFields.OccurredAtOf(entryId: "", fields);
        return new HistoryEntry(version, happened, texts[StreamFields.EventId], occurredAt);
    }

    // Otherwise, older code would compute another state than the code that has appended the event.
    private static void ThrowIfPartlyUnknown(NameValueEntry[] fields, Dictionary<string, string> known)
    {
        foreach (var field in fields)
        {
            var name = field.Name.ToString();
            if (StreamFields.IsMetadata(name) && field.Name != StreamFields.RawJson)
            {
                continue;
            }

            if (!known.TryGetValue(name, out var text) || !IsPreserved(field.Value.ToString(), text))
            {
                throw new JsonException(
                    $"This code does not know all of its field '{name}'. Upgrade this instance, or add an Upcast.");
            }
        }
    }

    private static bool IsPreserved(string stored, string copy)
    {
        if (stored == copy)
        {
            return true;
        }

        // In an object or a list, a new property may have got its default.
        return stored is ['{' or '[', ..]
            && JsonComparison.FindLoss(JsonNode.Parse(stored), JsonNode.Parse(copy)) is null;
    }

    private static Dictionary<string, string> ToTexts(IEnumerable<RedisValue> fields)
        => fields.Chunk(2).ToDictionary(pair => pair[0].ToString(), pair => pair[1].ToString());
}
