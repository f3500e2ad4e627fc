using System.Collections.ObjectModel;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using System.Text.Unicode;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The metadata fields that each entry has besides the fields of the event.</summary>
internal static partial class StreamFields
{
    /// <summary>The id of the event, which stays the same when the event is delivered or appended again.</summary>
    public const string EventId = "event_id";

    /// <summary>The name of the event.</summary>
    public const string EventType = "event_type";

    /// <summary>The schema version of the event.</summary>
    public const string SchemaVersion = "schema_version";

    /// <summary>The time when the event happened, in UTC (ISO 8601).</summary>
    public const string OccurredAt = "occurred_at";

    /// <summary>
    /// Marks an entry that this library has serialized from an event. Its values need no check, and may be any that C# allows, such
    /// as an enum without a name.
    /// </summary>
    public const string OwnEntry = "aspireredis";

    /// <summary>W3C trace context of the producer.</summary>
    public const string TraceParent = "traceparent";

    /// <summary>W3C trace state of the producer.</summary>
    public const string TraceState = "tracestate";

    /// <summary>The fairness key of the event.</summary>
    public const string FairnessKey = "fairness_key";

    /// <summary>A digest of the event's ordering key; empty if that key is null.</summary>
    private const string OrderingHash = "ordering_hash";

    /// <summary>The headers of the event, as a JSON object.</summary>
    private const string Headers = "event_headers";

    /// <summary>The only group that handles the entry. This field is set when a dead letter of this group is requeued.</summary>
    public const string OnlyFor = "only_for_group";

    /// <summary>Marks a dead letter whose give-up handler has run. The event keeps this field if it is requeued.</summary>
    public const string Compensated = "aspireredis_compensated";

    /// <summary>Marks a timer that repeats failed or postponed work. The queue counts it among the retries.</summary>
    private const string QueuedAsRetry = "queued_as_retry";

    /// <summary>A JSON object with the properties that <see cref="EventEncoding"/> cannot store as readable fields.</summary>
    public const string Json = "event_json";

    /// <summary>
    /// A field that contains the other fields of an entry, if there are too many for a script to append. The value alternates names and
    /// values, each in the format <c>LENGTH:BYTES,</c> (a netstring).
    /// </summary>
    private const string Packed = "packed_fields";

    // Redis returns field names as bytes. These constants are also bytes, so that no conversion is needed to compare them.
    internal static readonly RedisValue RawEventId = Raw(EventId);
    internal static readonly RedisValue RawEventType = Raw(EventType);
    internal static readonly RedisValue RawSchemaVersion = Raw(SchemaVersion);
    internal static readonly RedisValue RawOccurredAt = Raw(OccurredAt);
    internal static readonly RedisValue RawTraceParent = Raw(TraceParent);
    internal static readonly RedisValue RawTraceState = Raw(TraceState);
    internal static readonly RedisValue RawBaggage = Raw(TraceBaggage.Field);
    internal static readonly RedisValue RawHeaders = Raw(Headers);
    internal static readonly RedisValue RawOnlyFor = Raw(OnlyFor);
    internal static readonly RedisValue RawQueuedAsRetry = Raw(QueuedAsRetry);
    internal static readonly RedisValue RawFairnessKey = Raw(FairnessKey);
    internal static readonly RedisValue RawOrderingHash = Raw(OrderingHash);
    internal static readonly RedisValue RawJson = Raw(Json);
    internal static readonly IReadOnlyDictionary<string, string> NoHeaders = ReadOnlyDictionary<string, string>.Empty;
    private static readonly RedisValue s_rawOwnEntry = Raw(OwnEntry);
    private static readonly RedisValue s_rawPacked = Raw(Packed);

    internal static void AddMetadata(
        List<RedisValue> fields,
        string eventId,
        string eventType,
        int schemaVersion,
        DateTimeOffset at)
    {
        fields.AddRange(
        [
            RawEventId, eventId,
            RawEventType, eventType,
            RawSchemaVersion, schemaVersion,
            RawOccurredAt, at.UtcDateTime.ToString("O", CultureInfo.InvariantCulture),
            s_rawOwnEntry, 1,
        ]);
    }

    internal static void AddHeaders(List<RedisValue> fields, IReadOnlyDictionary<string, string>? headers)
    {
        if (headers is { Count: > 0 })
        {
            fields.AddRange([RawHeaders, JsonSerializer.SerializeToUtf8Bytes(headers, HeadersJson.Default.Headers)]);
        }
    }

    /// <exception cref="StreamDecodeException">The headers are not a JSON object of strings.</exception>
    internal static IReadOnlyDictionary<string, string> HeadersOf(NameValueEntry[] fields)
    {
        var json = Find(fields, RawHeaders);
        if (json.IsNull)
        {
            return NoHeaders;
        }

        try
        {
            return JsonSerializer.Deserialize((byte[])json!, HeadersJson.Default.Headers) ?? NoHeaders;
        }
        catch (JsonException e)
        {
            throw new StreamDecodeException($"the field '{Headers}' is reserved for a JSON object of strings: {e.Message}");
        }
    }

    internal static bool IsMetadata(string name)
    {
        return name is EventId or EventType or SchemaVersion or OccurredAt or TraceParent or TraceState or TraceBaggage.Field
            or Headers or OnlyFor or Json or Packed or FairnessKey or OrderingHash or OwnEntry or QueuedAsRetry
            or Compensated;
    }

    /// <summary>Returns true if this library has written an entry, and no operator has edited it.</summary>
    internal static bool IsOwn(NameValueEntry[] fields) => !Find(fields, s_rawOwnEntry).IsNull;

    /// <summary>Creates an event id for an entry. Returns null if the entry's own id is usable.</summary>
    internal static string? DeriveEventId(string streamKey, string entryId, NameValueEntry[] fields)
    {
        // An empty id would make all such events duplicates of the first.
        ReadOnlyMemory<byte> own = Find(fields, RawEventId);
        if (!own.IsEmpty)
        {
            // Decoding a binary id would replace its invalid bytes, so that different ids become equal.
            return Utf8.IsValid(own.Span) ? null : $"0x{Convert.ToHexStringLower(own.Span)}";
        }

        // After a failover, a new entry can get the entry id of a lost one. The hash of the fields tells them apart.
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        foreach (var text in fields.SelectMany(field => new[] { field.Name, field.Value }).Prepend(streamKey))
        {
            hash.AppendData(Encoding.UTF8.GetBytes($"{text.Length()}:"));
            hash.AppendData((byte[])text!);
        }

        return $"{entryId}-{Convert.ToHexStringLower(hash.GetHashAndReset(), 0, 8)}";
    }

    internal static long BytesOf(RedisValue[] fields)
    {
        var bytes = 0L;
        foreach (var field in fields)
        {
            bytes += field.Length();
        }

        return bytes;
    }

    internal static RedisValue Raw(string name) => Encoding.UTF8.GetBytes(name);

    internal static RedisValue Find(NameValueEntry[] fields, RedisValue name)
    {
        // The operator == is slow, because it first tries to parse both as numbers.
        var length = name.Length();
        foreach (var field in fields)
        {
            if (field.Name.Length() == length && field.Name.StartsWith(name))
            {
                return field.Value;
            }
        }

        return RedisValue.Null;
    }

    /// <summary>
    /// Returns the fields of an entry, including those that a script has packed into one field. Only requeued entries and dead letters can
    /// have packed fields.
    /// </summary>
    internal static NameValueEntry[] Unpack(NameValueEntry[] fields)
    {
        return IsRequeued(fields) ? UnpackAny(fields) : fields;
    }

    internal static bool IsRequeued(NameValueEntry[] fields) => fields.Length > 0 && fields[0].Name == RawOnlyFor;

    /// <inheritdoc cref="Unpack"/>
    internal static NameValueEntry[] UnpackAny(NameValueEntry[] fields)
    {
        var at = Array.FindIndex(fields, f => f.Name == s_rawPacked);
        if (at < 0 || !TryReadNetstrings((byte[])fields[at].Value!, out var texts))
        {
            return fields;
        }

        var unpacked = texts.Chunk(2).Select(pair => new NameValueEntry(pair[0], pair[1]));
        return [.. fields[..at], .. unpacked, .. fields[(at + 1)..]];
    }

    /// <summary>Returns all fields as text. If several fields have one name, the first one is used.</summary>
    internal static Dictionary<string, string> ToText(NameValueEntry[] fields)
    {
        Dictionary<string, string> texts = new(fields.Length);
        foreach (var field in UnpackAny(fields))
        {
            texts.TryAdd(field.Name!, field.Value!);
        }

        return texts;
    }

    /// <summary>Returns whether the library needs a field to identify or route a requeued event, so that nobody may edit it.</summary>
    internal static bool IsFixed(string name) => name is EventId or OnlyFor or Packed or OwnEntry or Compensated;

    /// <summary>Returns false if the text is not in the format that this library writes.</summary>
    private static bool TryReadNetstrings(ReadOnlySpan<byte> rest, [NotNullWhen(true)] out List<RedisValue>? texts)
    {
        texts = [];
        while (!rest.IsEmpty)
        {
            var colon = rest.IndexOf((byte)':');
            if (colon < 0
                || !int.TryParse(rest[..colon], NumberStyles.None, CultureInfo.InvariantCulture, out var length))
            {
                return false;
            }

            rest = rest[(colon + 1)..];
            if (rest.Length <= length || rest[length] != (byte)',')
            {
                return false;
            }

            texts.Add(rest[..length].ToArray());
            rest = rest[(length + 1)..];
        }

        return texts.Count % 2 == 0;
    }

    /// <summary>
    /// Returns the time when the event happened. If the entry does not contain it, returns the time when the entry was appended.
    /// </summary>
    internal static DateTimeOffset OccurredAtOf(string entryId, NameValueEntry[] fields)
    {
        // On its own, TryParse would read 02.01.2027 as 1 February.
        var text = Find(fields, RawOccurredAt).ToString().Trim();
        var isKnown = DateTimeOffset.TryParse(text, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var at);
        return isKnown && IsoTime().IsMatch(text) ? at : AppendedAt(entryId);
    }

    [GeneratedRegex(@"^\d{4}-\d\d-\d\d([Tt ]\d\d:\d\d(:\d\d([.,]\d+)?)?([Zz]|[+-]\d\d(:?\d\d)?)?)?$", RegexOptions.ExplicitCapture)]
    private static partial Regex IsoTime();

    /// <summary>Returns the time that an entry id contains, or 1970 if a client has chosen an id without a valid time.</summary>
    internal static DateTimeOffset AppendedAt(string entryId)
    {
        var max = (ulong)DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();
        var isValid = StreamEntryId.TryParse(entryId, out var ms, out _) && ms <= max;
        return isValid ? DateTimeOffset.FromUnixTimeMilliseconds((long)ms) : DateTimeOffset.UnixEpoch;
    }
}

[JsonSerializable(typeof(IReadOnlyDictionary<string, string>), TypeInfoPropertyName = "Headers")]
internal sealed partial class HeadersJson : JsonSerializerContext;
