using System.Diagnostics;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Converts the events of one type to stream entries and back. Immutable and safe for concurrent use.</summary>
internal sealed class EventType
{
    private readonly Schema _schema;
    private readonly EventEncoding _encoding;
    private readonly Func<object, string?>? _partitionKeyOf;
    private readonly Func<object, string?>? _fairnessKeyOf;
    private readonly bool _allowsEmptyFairnessKey;
    private readonly Dictionary<int, (EventEncoding Encoding, Func<object, object> Upcast)> _earlier = [];

    /// <exception cref="InvalidOperationException">An option is invalid.</exception>
    public EventType(Type type, EventOptions options, EventStream stream, JsonSerializerOptions json)
    {
        Type = type;
        Name = TypeName.Of(type, options.Name);
        OwnerClass = options.Name is null ? ClassName.Of(type) : null;
        IsOfLibrary = options.Schema is not null;
        Version = options.Version;
        Stream = stream;
        _partitionKeyOf = options.PartitionKeyOf;
        _fairnessKeyOf = options.FairnessKeyOf;
        _allowsEmptyFairnessKey = options.AllowsEmptyFairnessKey;
        OrderingKeyOf = options.OrderingKeyOf;
        if (Version < 1 || options.Upcasts.Keys.Any(earlier => earlier >= Version))
        {
            throw new InvalidOperationException(
                $"The Version of the event {type} must be at least 1, and above each version in Upcast.");
        }

        if (!IsOfLibrary)
        {
            InputLimits.CheckName(options.Name, "The name of an event");
            InputLimits.CheckName(options.Stream, "The name of a stream");
        }

        _schema = options.Schema ?? new Schema(type, json);
        _encoding = new EventEncoding(Name, Version, _schema.Json, options.AcceptsPlainEntries);
        foreach (var (version, earlier) in options.Upcasts)
        {
            var schema = new Schema(earlier.Type, json);
            _earlier[version] = (new EventEncoding(Name, version, schema.Json, options.AcceptsPlainEntries), earlier.Upcast);
        }
    }

    public Type Type { get; }

    public string Name { get; }

    /// <summary>Gets the class with which a publisher claims the name; null if an option has given the name, which shares it.</summary>
    public string? OwnerClass { get; }

    /// <summary>Gets a value indicating whether the library defines the event. It may carry stored data, so it has no limit.</summary>
    public bool IsOfLibrary { get; }

    public int Version { get; }

    public EventStream Stream { get; }

    /// <summary>Gets the keys of the baggage that the events store. ASP.NET Core accepts baggage from any visitor.</summary>
    public ICollection<string> BaggageKeys { get; init; } = [];

    /// <summary>Gets a value indicating whether no code can change an event, so that several functions may share one object.</summary>
    public bool IsImmutable => Immutability.IsImmutable(_schema.Json);

    public bool HasFairnessKey => _fairnessKeyOf is not null;

    /// <summary>Gets the function that returns the ordering key of an event; null if events of this type are not ordered.</summary>
    public Func<object, string?>? OrderingKeyOf { get; }

    /// <summary>Returns the partition key of an event; null if the stream has no partitions.</summary>
    /// <exception cref="ArgumentException">The event's partition key is null.</exception>
    public string? PartitionKeyOf(object value)
    {
        if (Stream.Layout.Partitions is null)
        {
            return null;
        }

        var key = _partitionKeyOf!(value);
        return key ?? throw new ArgumentException($"The PartitionKey of this {Type} is null.", nameof(value));
    }

    public StreamPart PartOf(string? partitionKey)
    {
        return Stream.Parts[partitionKey is null ? 0 : Stream.Layout.NumberOf(partitionKey)];
    }

    /// <summary>Returns the alternating field names and values of an event's entry.</summary>
    /// <param name="value">The event.</param>
    /// <param name="eventId">The id of the event.</param>
    /// <param name="occurredAt">The time when the event happened.</param>
    /// <param name="headers">The headers; null if there are none.</param>
    /// <param name="span">The span that becomes the parent of the handlers' spans; null if there is none.</param>
    public RedisValue[] Encode(
        object value,
        string eventId,
        DateTimeOffset occurredAt,
        IReadOnlyDictionary<string, string>? headers,
        Activity? span)
    {
        var json = _schema.SerializeChecked(value);
        if (!IsOfLibrary)
        {
            InputLimits.CheckValue(json.Length, "event", Name);
        }

        var fields = new List<RedisValue>(24);
        StreamFields.AddMetadata(fields, eventId, Name, Version, occurredAt);
        AddKeys(fields, value);
        StreamFields.AddHeaders(fields, headers);
        if (span is not null)
        {
            AddTraceContext(fields, span);
        }

        _encoding.Encode(json, fields);
        return [.. fields];
    }

    /// <param name="fields">The entry.</param>
    /// <param name="unknown">Receives the properties that the class lacks; null to ignore them.</param>
    /// <exception cref="StreamDecodeException">The entry does not contain a valid event of this type.</exception>
    public object Decode(NameValueEntry[] fields, UnknownFields? unknown = null)
    {
        var version = VersionOf(Stream, fields);
        if (version == Version)
        {
            return _encoding.Decode(fields, unknown);
        }

        if (!_earlier.TryGetValue(version, out var earlier))
        {
            throw new StreamDecodeException($"unknown schema version '{version}' of '{Name}'")
            {
                UnknownFormat = new EventFormat(Name, version),
            };
        }

        var old = earlier.Encoding.Decode(fields, unknown);
        try
        {
            return earlier.Upcast(old) ?? throw new InvalidOperationException("the function returned null");
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            throw new StreamDecodeException($"'{Name}' of version {version} cannot be upcast: {e.Message}");
        }
    }

    /// <inheritdoc cref="Schema.RoundTrip"/>
    public object RoundTrip(object value) => _schema.RoundTrip(value);

    /// <summary>Returns the contract that reads a version; null if this code has none.</summary>
    public JsonTypeInfo? JsonOf(int version) => EncodingOf(version)?.Json;

    public bool CanRead(EventFormat format) => EncodingOf(format.Version)?.Knows(format) == true;

    private static void ThrowUnlessDeclaredAsPlain(EventStream stream, NameValueEntry[] fields)
    {
        if (stream.PlainEventName is null)
        {
            throw new StreamDecodeException(
                $"the entry has no field '{StreamFields.SchemaVersion}'. If another program writes such entries, "
                + $"set {nameof(EventOptions.AcceptsPlainEntries)} for their event type with ConfigureEvent");
        }

        if (stream.EventNameOf(fields) != stream.PlainEventName)
        {
            throw new StreamDecodeException(
                $"the reserved field '{StreamFields.EventType}' must be '{stream.PlainEventName}' "
                + $"in an entry without '{StreamFields.SchemaVersion}'");
        }
    }

    /// <exception cref="StreamDecodeException">The entry has no valid schema version.</exception>
    public static int VersionOf(EventStream stream, NameValueEntry[] fields)
    {
        var version = StreamFields.Find(fields, StreamFields.RawSchemaVersion);
        if (version.IsNull)
        {
            ThrowUnlessDeclaredAsPlain(stream, fields);

            // The current version would give the same entry another meaning after an upgrade.
            return 1;
        }

        if (!version.TryParse(out int number) || number < 1)
        {
            throw new StreamDecodeException($"invalid schema version '{version}' in the reserved field '{StreamFields.SchemaVersion}'");
        }

        return number;
    }

    private EventEncoding? EncodingOf(int version) => version == Version ? _encoding : _earlier.GetValueOrDefault(version).Encoding;

    private void AddTraceContext(List<RedisValue> fields, Activity span)
        => span.InjectTraceContext(BaggageKeys, (name, text) => fields.AddRange([name, text]));

    /// <summary>Adds the fields by which Redis sorts an event into its queue.</summary>
    private void AddKeys(List<RedisValue> fields, object value)
    {
        if (HasFairnessKey)
        {
            fields.AddRange(StreamFields.RawFairnessKey, FairnessKeyOf(value));
        }

        if (OrderingKeyOf is not null)
        {
            fields.AddRange(StreamFields.RawOrderingHash, StreamFields.HashOf(OrderingKeyOf(value)));
        }
    }

    /// <exception cref="ArgumentException">The event's fairness key is invalid.</exception>
    private string FairnessKeyOf(object value)
    {
        var key = _fairnessKeyOf!(value);
        if (key is "" && _allowsEmptyFairnessKey)
        {
            return key;
        }

        if (string.IsNullOrEmpty(key))
        {
            throw new ArgumentException($"The FairnessKey of this {Type} is null or empty.", nameof(value));
        }

        FairnessKeys.Validate(key);
        if (Stream.Parts.Count > 1 && key != PartitionKeyOf(value))
        {
            throw new ArgumentException(
                $"The FairnessKey of this {Type} differs from its partition key, so its limits would apply in each "
                + "partition separately. Use the same key for both, or no partitions.",
                nameof(value));
        }

        return key;
    }
}
