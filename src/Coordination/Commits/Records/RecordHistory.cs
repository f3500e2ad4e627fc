using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads and replays the events of one record.</summary>
/// <remarks>
/// A history is a Redis hash with one field for each event, named after its version. The field contains the event's
/// stream entry as a JSON object.
/// </remarks>
internal sealed class RecordHistory(RecordType type, string id, EventTypes events, Func<string, Task<StoredValue>> readAsync)
{
    private const int EventsPerRead = 100;

    private readonly Dictionary<string, EventType> _eventTypes = RecordFold.Of(type).EventTypesIn(events);

    public static string KeyOf(RecordType type, string id) => $"{type.Name}:history:{type.TagOf(id)}:{id}";

    public static string AddressOf(RecordType type, string id, long version)
        => new HashField(KeyOf(type, id), version.ToString(CultureInfo.InvariantCulture)).Address;

    public static byte[] Encode(RedisValue[] fields)
        => JsonSerializer.SerializeToUtf8Bytes(ToTexts(fields), HeadersJson.Default.Headers);

    /// <summary>
    /// Replays the first <paramref name="count"/> events of a record, and returns the resulting state; null if the
    /// count is 0.
    /// </summary>
    /// <exception cref="InvalidDataException">An event is missing, or this code cannot read or apply it.</exception>
    public async Task<object?> FoldAsync(long count)
    {
        object? state = null;
        await foreach (var entry in ReadAsync(count, isStrict: true).ConfigureAwait(false))
        {
            try
            {
                // When the events were appended, each fold got a state that was read from JSON.
                state = type.Schema.RoundTrip(RecordFold.Of(type).Apply(state, entry.Event, events));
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
    public async IAsyncEnumerable<HistoryEntry> ReadAsync(long count, bool isStrict)
    {
        long version = 0;
        while (version < count)
        {
            var size = (int)Math.Min(EventsPerRead, count - version);
            var reads = Enumerable.Range(1, size)
                .Select(offset => readAsync(AddressOf(type, id, version + offset)));
            foreach (var stored in await Task.WhenAll(reads).ConfigureAwait(false))
            {
                version++;
                yield return Decode(version, stored, isStrict);
            }
        }
    }

    private HistoryEntry Decode(long version, StoredValue stored, bool isStrict)
    {
        try
        {
            var json = stored.Value ?? throw new JsonException("It was deleted.");
            var texts = JsonSerializer.Deserialize(json.Span, HeadersJson.Default.Headers)!;
            if (!_eventTypes.TryGetValue(texts[StreamFields.EventType], out var eventType))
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
        catch (Exception e) when (e is StreamDecodeException or JsonException)
        {
            throw new InvalidDataException($"Event {version} of '{type.KeyOf(id)}' cannot be read. {e.Message}", e);
        }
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
