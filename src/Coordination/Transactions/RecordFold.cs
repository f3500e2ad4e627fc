using System.Globalization;
using System.Text.Json;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>An event in the history of a record.</summary>
/// <param name="Version">The version that the event has produced, starting at 1.</param>
/// <param name="Event">The event, after its upcast.</param>
/// <param name="EventId">The id with which the event was published.</param>
/// <param name="OccurredAt">The time at which the event was appended.</param>
public sealed record HistoryEntry(long Version, object Event, string EventId, DateTimeOffset OccurredAt);

/// <summary>Applies events to the records of one type, and reads their histories.</summary>
/// <remarks>A history is a hash with a field for each version. Its value has the fields of the published entry, as a JSON object.</remarks>
internal sealed class RecordFold
{
    public Dictionary<Type, Func<object?, object, object>> Starts { get; } = [];

    public Dictionary<Type, Func<object?, object, object>> Steps { get; } = [];

    public static RecordFold Of(RecordType type)
        => type.Options.Fold ?? throw new InvalidOperationException($"'{type.Name}' has no history. Declare StartsWith and Fold for it.");

    public static string KeyOf(RecordType type, string id)
    {
        // This character ends the key in the address of a HashField.
        if (id.Contains('\0', StringComparison.Ordinal))
        {
            throw new ArgumentException("The id of a record with a history must not contain a null character.", nameof(id));
        }
        return $"{type.Name}:history:{type.TagOf(id)}:{id}";
    }

    public static string AddressOf(RecordType type, string id, long version)
        => new HashField(KeyOf(type, id), version.ToString(CultureInfo.InvariantCulture)).Address;

    public static byte[] Encode(RedisValue[] fields) => JsonSerializer.SerializeToUtf8Bytes(
        fields.Chunk(2).ToDictionary(pair => pair[0].ToString(), pair => pair[1].ToString()), HeadersJson.Default.Headers);

    /// <exception cref="InvalidOperationException">No function is declared for the event.</exception>
    public object Apply(object? state, object happened)
    {
        var functions = state is null ? Starts : Steps;
        for (var type = happened.GetType(); type is not null; type = type.BaseType)
        {
            if (functions.TryGetValue(type, out var function))
            {
                return function(state, happened) ?? throw new InvalidOperationException($"The fold of {type} has returned null.");
            }
        }
        throw new InvalidOperationException(state is null
            ? $"The record does not exist, and its type declares no StartsWith for {happened.GetType()}."
            : $"The record already exists, and its type declares no Fold for {happened.GetType()}.");
    }

    /// <summary>Reads the first <paramref name="count"/> events of a record.</summary>
    /// <exception cref="InvalidDataException">An event is missing or cannot be read.</exception>
    public async IAsyncEnumerable<HistoryEntry> ReadAsync(
        RecordType type, string id, long count, EventTypes events, Func<string, Task<StoredValue>> readAsync)
    {
        var known = Starts.Keys.Concat(Steps.Keys).Select(events.Of).Distinct().ToDictionary(declared => declared.Name);
        long version = 0;
        while (version < count)
        {
            var reads = Enumerable.Range(1, (int)Math.Min(100, count - version)).Select(i => readAsync(AddressOf(type, id, version + i)));
            foreach (var stored in await Task.WhenAll(reads).ConfigureAwait(false))
            {
                version++;
                var texts = stored.Value is { } json ? JsonSerializer.Deserialize(json.Span, HeadersJson.Default.Headers) : null;
                if (texts is null || !known.TryGetValue(texts[StreamFields.EventType], out var eventType))
                {
                    throw new InvalidDataException($"Event {version} of '{type.KeyOf(id)}' was deleted, or its type has no fold here.");
                }
                NameValueEntry[] fields = [.. texts.Select(text => new NameValueEntry(text.Key, text.Value))];
                yield return new HistoryEntry(
                    version, eventType.Decode(fields), texts[StreamFields.EventId], StreamFields.OccurredAtOf(entryId: "", fields));
            }
        }
    }
}
