using System.Text.Json;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>An event as a history stores it: its stream entry as a JSON object. Safe for concurrent use.</summary>
internal sealed class EncodedEvent(RecordType type, string id, long version, StoredValue stored)
{
    public string RecordId => id;

    public long Version => version;

    /// <exception cref="JsonException">The event is missing or damaged.</exception>
    public NameValueEntry[] Fields => field ??= ParseFields();

    public static byte[] Encode(RedisValue[] fields)
    {
        var texts = fields.Chunk(2).ToDictionary(pair => pair[0].ToString(), pair => pair[1].ToString());
        return JsonSerializer.SerializeToUtf8Bytes(texts, HeadersJson.Default.Headers);
    }

    /// <summary>Returns a new copy of the event.</summary>
    /// <param name="known">The event types, by name. An event of any other type becomes an <see cref="UnknownEvent"/>.</param>
    /// <exception cref="InvalidDataException">The event is missing or cannot be read.</exception>
    public HistoryEntry Decode(Dictionary<string, EventType> known)
    {
        try
        {
            var happened = DecodeEvent(known, unknown: null);
            var eventId = StreamFields.Find(Fields, StreamFields.RawEventId).ToString();
            return new HistoryEntry(version, happened, eventId, StreamFields.OccurredAtOf(entryId: "", Fields))
            {
                Headers = StreamFields.HeadersOf(Fields),
            };
        }
        catch (Exception e) when (e is StreamDecodeException or JsonException)
        {
            throw CreateUnreadableException(e);
        }
    }

    /// <summary>Returns only the <see cref="HistoryEntry.Event"/> of <see cref="Decode"/>.</summary>
    /// <param name="known">The event types, by name.</param>
    /// <param name="unknown">Receives the properties that the event's class lacks.</param>
    /// <exception cref="InvalidDataException">The event is missing or cannot be read.</exception>
    public object DecodeForFold(Dictionary<string, EventType> known, UnknownFields unknown)
    {
        try
        {
            return DecodeEvent(known, unknown);
        }
        catch (Exception e) when (e is StreamDecodeException or JsonException)
        {
            throw CreateUnreadableException(e);
        }
    }

    /// <summary>Returns the current name or string of a reader. Converting it to a .NET string would slow down each replay.</summary>
    private static ReadOnlyMemory<byte> TextOf(ref Utf8JsonReader reader, ReadOnlyMemory<byte> json)
    {
        if (reader.TokenType is not (JsonTokenType.PropertyName or JsonTokenType.String))
        {
            throw new JsonException("It is not an object of strings.");
        }

        if (!reader.ValueIsEscaped)
        {
            return json.Slice((int)reader.TokenStartIndex + 1, reader.ValueSpan.Length);
        }

        var text = new byte[reader.ValueSpan.Length];
        return text.AsMemory(0, reader.CopyString(text));
    }

    private object DecodeEvent(Dictionary<string, EventType> known, UnknownFields? unknown)
    {
        var typeName = (string?)StreamFields.Find(Fields, StreamFields.RawEventType) ?? throw new JsonException("It has no type.");
        return known.TryGetValue(typeName, out var eventType) ? eventType.Decode(Fields, unknown) : new UnknownEvent(typeName);
    }

    private InvalidDataException CreateUnreadableException(Exception cause)
        => new($"Event {version} of '{type.KeyOf(id)}' cannot be read. {cause.Message}", cause);

    private NameValueEntry[] ParseFields()
    {
        var json = stored.Value ?? throw new JsonException("It was deleted.");
        var reader = new Utf8JsonReader(json.Span);
        reader.Read();

        List<NameValueEntry> fields = new(capacity: 12);
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            var name = TextOf(ref reader, json);
            reader.Read();
            fields.Add(new NameValueEntry(name, TextOf(ref reader, json)));
        }

        return [.. fields];
    }
}
