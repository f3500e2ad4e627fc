using System.Text.Json;
using System.Text.Json.Nodes;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>An event as a history stores it: its stream entry as a JSON object. Safe for concurrent use.</summary>
internal sealed class EncodedEvent(RecordType type, string id, long version, StoredValue stored)
{
    private NameValueEntry[]? _fields;

    public string RecordId => id;

    public long Version => version;

    public static byte[] Encode(RedisValue[] fields)
        => JsonSerializer.SerializeToUtf8Bytes(ToTexts(fields), HeadersJson.Default.Headers);

    /// <summary>Returns a new copy of the event.</summary>
    /// <param name="known">The event types, by name. An event of any other type becomes an <see cref="UnknownEvent"/>.</param>
    /// <param name="isStrict">true if an event with unknown properties counts as unreadable.</param>
    /// <exception cref="InvalidDataException">The event is missing or cannot be read.</exception>
    public HistoryEntry Decode(Dictionary<string, EventType> known, bool isStrict)
    {
        try
        {
            var fields = _fields ??= ParseFields();
            var typeName = StreamFields.Find(fields, StreamFields.RawEventType).ToString();
            var happened = known.TryGetValue(typeName, out var eventType)
                ? DecodeEvent(eventType, fields, isStrict)
                : new UnknownEvent(typeName);
            var eventId = StreamFields.Find(fields, StreamFields.RawEventId).ToString();
            return new HistoryEntry(version, happened, eventId, StreamFields.OccurredAtOf(entryId: "", fields))
            {
                Headers = StreamFields.HeadersOf(fields),
            };
        }
        catch (Exception e) when (e is StreamDecodeException or JsonException)
        {
            throw new InvalidDataException($"Event {version} of '{type.KeyOf(id)}' cannot be read. {e.Message}", e);
        }
    }

    private static object DecodeEvent(EventType eventType, NameValueEntry[] fields, bool isStrict)
    {
        var happened = eventType.Decode(fields);
        if (isStrict)
        {
            ThrowIfPartlyUnknown(fields, ToTexts(eventType.KnownPayloadOf(fields)));
        }

        return happened;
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

    private NameValueEntry[] ParseFields()
    {
        var json = stored.Value ?? throw new JsonException("It was deleted.");
        var texts = JsonSerializer.Deserialize(json.Span, HeadersJson.Default.Headers)!;
        if (!texts.ContainsKey(StreamFields.EventType))
        {
            throw new JsonException("It has no type.");
        }

        return [.. texts.Select(text => new NameValueEntry(text.Key, text.Value))];
    }
}
