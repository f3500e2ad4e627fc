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
    public const int EventsPerRead = 100;

    private readonly Dictionary<string, EventType> _eventTypes = RecordFold.Of(type).EventTypesIn(events);

    public static string KeyOf(RecordType type, string id) => $"{type.Name}:history:{type.TagOf(id)}:{id}";

    public static string AddressOf(RecordType type, string id, long version)
        => new HashField(KeyOf(type, id), version.ToString(CultureInfo.InvariantCulture)).Address;

    public static byte[] Encode(RedisValue[] fields)
        => JsonSerializer.SerializeToUtf8Bytes(ToTexts(fields), HeadersJson.Default.Headers);

    /// <summary>Returns whether a replay has failed because it met an event of an unknown type.</summary>
    public static bool IsUnknownEvent(InvalidDataException failure) => failure.InnerException is UnknownEventException;

    /// <summary>Returns a text that identifies an event together with all earlier ones; empty if the event is missing.</summary>
    /// <remarks>
    /// Each event is written once, with a random <see cref="StoredValue.Version"/>. A deletion or a failover that
    /// removes an event also removes all later ones.
    /// </remarks>
    public async Task<string> ReadStampAsync(long version)
    {
        var stored = await readAsync(AddressOf(type, id, version)).ConfigureAwait(false);
        return stored.Version;
    }

    /// <summary>Returns whether this history, which has <paramref name="count"/> events, begins with those of a replay.</summary>
    public async Task<bool> BeginsWithAsync(Replay replay, long count)
    {
        if (replay.Count == 0)
        {
            return true;
        }

        return replay.Count <= count && replay.Stamp == await ReadStampAsync(replay.Count).ConfigureAwait(false);
    }

    /// <summary>Continues a replay up to a version, and returns the resulting state; null if the version is 0.</summary>
    /// <exception cref="InvalidDataException">An event is missing, or this code cannot read or apply it.</exception>
    public async Task<object?> FoldAsync(Replay start, long last)
    {
        if (start.Failure is { } failure)
        {
            throw new InvalidDataException(failure.Message, failure.InnerException);
        }

        var state = start.State is null ? null : type.Schema.Deserialize(start.State);
        await foreach (var entry in ReadAsync(start.Count, last, isStrict: true).ConfigureAwait(false))
        {
            state = Apply(state, entry);
        }

        return state;
    }

    /// <summary>
    /// Reads the events after one version, up to and including another. They all belong to the same history. If
    /// <paramref name="isStrict"/> is true, an event with unknown properties counts as unreadable.
    /// </summary>
    /// <exception cref="InvalidDataException">An event is missing or cannot be read, or the history was replaced.</exception>
    public async IAsyncEnumerable<HistoryEntry> ReadAsync(long after, long last, bool isStrict)
    {
        if (after >= last)
        {
            yield break;
        }

        var stamp = await ReadStampAsync(last).ConfigureAwait(false);
        var version = after;
        while (version < last)
        {
            var size = (int)Math.Min(EventsPerRead, last - version);
            var reads = Enumerable.Range(1, size)
                .Select(offset => readAsync(AddressOf(type, id, version + offset)));
            var page = await Task.WhenAll(reads).ConfigureAwait(false);
            if (await ReadStampAsync(last).ConfigureAwait(false) != stamp)
            {
                throw new InvalidDataException($"The history of '{type.KeyOf(id)}' was deleted while it was being read.");
            }

            foreach (var stored in page)
            {
                version++;
                yield return Decode(type, id, version, stored, _eventTypes, isStrict);
            }
        }
    }

    private object Apply(object? state, HistoryEntry entry)
    {
        if (entry.Event is UnknownEvent unknown)
        {
            throw new InvalidDataException(
                $"Event {entry.Version} of '{type.KeyOf(id)}' cannot be applied, because this code has no fold for "
                + $"'{unknown.TypeName}'. Upgrade this instance, or declare the fold.",
                new UnknownEventException());
        }

        try
        {
            // When the events were appended, each fold got a state that was read from JSON.
            return type.Schema.RoundTrip(RecordFold.Of(type).Apply(state, entry.Event, events));
        }
        catch (Exception e)
        {
            throw new InvalidDataException(
                $"The fold of '{type.KeyOf(id)}' fails at event {entry.Version}. {e.Message}",
                e);
        }
    }

    /// <summary>Decodes a field of a history. An event whose type is not in <paramref name="known"/> becomes an <see cref="UnknownEvent"/>.</summary>
    /// <exception cref="InvalidDataException">The event is missing or cannot be read.</exception>
    public static HistoryEntry Decode(
        RecordType type,
        string id,
        long version,
        StoredValue stored,
        Dictionary<string, EventType> known,
        bool isStrict)
    {
        try
        {
            var json = stored.Value ?? throw new JsonException("It was deleted.");
            var texts = JsonSerializer.Deserialize(json.Span, HeadersJson.Default.Headers)!;
            NameValueEntry[] fields = [.. texts.Select(text => new NameValueEntry(text.Key, text.Value))];
            var typeName = texts[StreamFields.EventType];
            var happened = known.TryGetValue(typeName, out var eventType)
                ? DecodeEvent(eventType, fields, isStrict)
                : new UnknownEvent(typeName);
            var occurredAt = StreamFields.OccurredAtOf(entryId: "", fields);
            return new HistoryEntry(version, happened, texts[StreamFields.EventId], occurredAt)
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

    private sealed class UnknownEventException() : Exception("The type of the event is unknown.");
}
