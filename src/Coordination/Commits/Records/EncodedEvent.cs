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

    /// <summary>Returns the string that begins at a position, and moves past it and the one character that follows it.</summary>
    /// <remarks><see cref="Encode"/> writes only strings, and no white space. A JSON reader would take a fifth of a replay's time.</remarks>
    private static ReadOnlyMemory<byte> ReadText(ReadOnlyMemory<byte> json, ref int position)
    {
        if (json.Span[position..] is not [(byte)'"', .. var rest] || rest.IndexOfAny((byte)'"', (byte)'\\') is not (>= 0 and var length))
        {
            throw new JsonException("It is not an object of strings.");
        }

        if (rest[length] == '"')
        {
            var plain = json.Slice(position + 1, length);
            position = Math.Min(position + length + 3, json.Length);
            return plain;
        }

        var reader = new Utf8JsonReader(json.Span[position..]);
        reader.Read();
        position = Math.Min(position + (int)reader.BytesConsumed + 1, json.Length);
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
        if (json.Span is not [(byte)'{', .., (byte)'}'])
        {
            throw new JsonException("It is not an object of strings.");
        }

        // Each field has four quotes. Only a quote within a text could add more.
        var fields = new NameValueEntry[json.Span.Count((byte)'"') / 4];
        var count = 0;
        for (var position = 1; position < json.Length - 1; count++)
        {
            var name = ReadText(json, ref position);
            var value = ReadText(json, ref position);
            fields[count] = new NameValueEntry(name, value);
        }

        return count == fields.Length ? fields : fields[..count];
    }
}
