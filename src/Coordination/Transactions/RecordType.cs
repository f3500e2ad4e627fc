using System.Buffers;
using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Unicode;

namespace AspireRedis.Coordination;

/// <summary>Builds the keys of a record type, and converts its values. Safe for concurrent use.</summary>
internal sealed class RecordType
{
    private const int MaxIdBytes = 512;

    private readonly Dictionary<int, Schema> _earlier;
    private readonly string _shapeWithUnknown;

    /// <exception cref="InvalidOperationException">JSON cannot restore the type, or an option is invalid.</exception>
    public RecordType(Type type, RecordOptions options, JsonSerializerOptions json)
    {
        if (options.Upcasts.Keys.Any(earlier => earlier >= options.Version))
        {
            throw new InvalidOperationException($"The Version of the record {type} must be above each version in Upcast.");
        }
        if (options.Partitions?.Count > 1 && options.Indexes.Values.Any(index => index.IsUnique && !index.IsPerPartitionKey))
        {
            throw new InvalidOperationException($"The record {type} has several partitions, so no transaction can check a Unique index. "
                + "Use UniquePerPartitionKey, or keep the value in a record type without partitions.");
        }
        if (options.Fold is { Starts.Count: 0 })
        {
            throw new InvalidOperationException($"The record {type} declares a Fold, so it also needs StartsWith.");
        }
        Options = options;
        Name = TypeName.Of(type, options.Name);
        Layout = new PartitionLayout(Name, options.Partitions, type, isNamed: options.Name is not null, options.IndexLabels);
        Schema = new Schema(type, json);
        _earlier = options.Upcasts.ToDictionary(earlier => earlier.Key, earlier => new Schema(earlier.Value.Type, json));
        Shape = HashOf($"{options.Version} {Schema.Description} {options.Upkeep}");
        _shapeWithUnknown = HashOf(Shape);
    }

    public string Name { get; }

    public RecordOptions Options { get; }

    public PartitionLayout Layout { get; }

    public Schema Schema { get; }

    /// <summary>Gets the <see cref="StoredRecord.Shape"/> of records that contain only what this process knows.</summary>
    public string Shape { get; }

    /// <summary>Gets the <see cref="IndexCatalog"/> of each partition that this process has last read, by hash tag.</summary>
    public ConcurrentDictionary<string, StoredValue> Catalogs { get; } = new(StringComparer.Ordinal);

    /// <summary>Returns the name of the lock in which callers wait for a record.</summary>
    /// <remarks>The suffix keeps an id such as <c>a:queue</c> apart from the queue of another record's lock.</remarks>
    public static string LockOf(string key) => $"lock:{key}:record";

    /// <summary>Returns the name of the type in a record's key.</summary>
    public static string NameIn(string key) => key[..key.IndexOf(":{", StringComparison.Ordinal)];

    /// <exception cref="ArgumentException">The id is empty, too long or not valid Unicode.</exception>
    public string KeyOf(string id) => $"{Name}:{TagOf(id)}:{id}";

    /// <exception cref="ArgumentException">The id is empty, too long or not valid Unicode.</exception>
    public string TagOf(string id)
    {
        ArgumentException.ThrowIfNullOrEmpty(id);
        // Redis would get the same replacement character for every half of a surrogate pair, so different ids would share a record.
        var status = Utf8.FromUtf16(id, stackalloc byte[MaxIdBytes], out _, out _, replaceInvalidSequences: false);
        return status switch
        {
            OperationStatus.Done => Layout.Tags[Layout.NumberOf(id)],
            OperationStatus.DestinationTooSmall
                => throw new ArgumentException($"The id of a '{Name}' must not be longer than {MaxIdBytes} bytes.", nameof(id)),
            _ => throw new ArgumentException($"The id of a '{Name}' must not contain half of a surrogate pair.", nameof(id)),
        };
    }

    public string IndexKeyOf(string list, string tag) => $"index:{Name}:{tag}:{list}";

    /// <summary>Returns the key of the notes for <see cref="IndexSweeper"/>, which are ordered by the expiry of their records.</summary>
    public string SweepKeyOf(string tag) => IndexKeyOf("@expiring", tag);

    /// <exception cref="ArgumentException">The type declares no such index.</exception>
    public RecordIndex IndexOf(string index, bool isUnique)
    {
        if (!Options.Indexes.TryGetValue(index, out var declared))
        {
            throw new ArgumentException($"The record '{Name}' has no index '{index}'. Declare it with Record<T>(...).", nameof(index));
        }
        if (declared.IsUnique != isUnique)
        {
            throw new ArgumentException($"Use FindAsync if the index '{index}' is unique, and otherwise ListAsync.", nameof(index));
        }
        return declared;
    }

    /// <exception cref="InvalidOperationException">JSON cannot restore the value.</exception>
    public byte[] Serialize(object value)
    {
        Schema.CheckFirstValue(value);
        return Schema.Serialize(value);
    }

    /// <summary>Returns the id in a key; null if the key does not belong to a record of this type.</summary>
    public string? IdIn(string key)
    {
        var parts = key.Split("}:", 2);
        if (parts is not [_, { Length: > 0 and <= MaxIdBytes } id])
        {
            return null;
        }
        return KeyOf(id) == key ? id : null;
    }

    /// <summary>Returns whether this version of the type has written a record.</summary>
    public bool IsCurrent(StoredRecord stored) => stored.Shape == Shape || stored.Shape == _shapeWithUnknown;

    /// <summary>Returns the record in the value of a key; null if the key does not exist.</summary>
    /// <exception cref="InvalidDataException">The value is not a readable <typeparamref name="T"/>.</exception>
    public T? Deserialize<T>(string key, ReadOnlyMemory<byte>? value)
        where T : class
    {
        if (StoredRecord.Parse(key, value) is not { } stored)
        {
            return null;
        }
        var record = Read(key, stored);
        return record as T ?? throw new InvalidDataException($"The record '{key}' is a {record.GetType()}, not a {typeof(T)}.");
    }

    /// <exception cref="InvalidDataException">The record is unreadable.</exception>
    public object Read(string key, StoredRecord stored)
    {
        try
        {
            return stored.Version == Options.Version ? ReadOwnVersion(stored) : Upcast(stored);
        }
        catch (Exception e)
        {
            // Constructors, converters and upcasts can throw any exception.
            throw new InvalidDataException($"The record '{key}' cannot be read as a {Schema.Json.Type}. {e.Message}", e);
        }
    }

    /// <summary>Returns the value that a write stores; null if it deletes the record.</summary>
    /// <exception cref="InvalidDataException">The write would lose a part of the earlier record.</exception>
    public byte[]? Encode(RecordWrite write, StoredRecord? earlier, string memberships)
    {
        if (write.Json is null)
        {
            return null;
        }
        var record = new StoredRecord(Shape, Options.Version, memberships, write.Json);
        if (earlier is not null && earlier.Shape != Shape && !write.IsReplacement)
        {
            record = KeepUnknown(KeyOf(write.Id), earlier, record);
        }
        return record.ToBytes();
    }

    private static string HashOf(string text)
        => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)))[..StoredRecord.ShapeLength];

    private static JsonNode? Parse(ReadOnlyMemory<byte> json) => JsonNode.Parse(json.Span);

    private object ReadOwnVersion(StoredRecord stored)
    {
        var value = Schema.Deserialize(stored.Json);
        if (!IsCurrent(stored))
        {
            // This throws if a default stands in for a renamed property.
            var known = Schema.Serialize(value);
            UnknownProperties.Copy(Parse(stored.Json), Parse(known), Parse(known));
        }
        return value;
    }

    private object Upcast(StoredRecord stored)
    {
        if (!_earlier.TryGetValue(stored.Version, out var schema))
        {
            var remedy = stored.Version > Options.Version ? "Upgrade this instance." : "Add an Upcast.";
            throw new JsonException($"It has version {stored.Version}, but this code has version {Options.Version}. {remedy}");
        }
        var old = schema.Deserialize(stored.Json);
        UnknownProperties.Copy(Parse(stored.Json), Parse(schema.Serialize(old)), target: null);
        return Options.Upcasts[stored.Version].Upcast(old) ?? throw new JsonException("The Upcast returned null.");
    }

    private StoredRecord KeepUnknown(string key, StoredRecord earlier, StoredRecord record)
    {
        var value = Read(key, earlier);
        if (earlier.Version != Options.Version)
        {
            return record;
        }
        try
        {
            var target = Parse(record.Json);
            if (!UnknownProperties.Copy(Parse(earlier.Json), Parse(Schema.Serialize(value)), target))
            {
                return record;
            }
            return record with { Shape = _shapeWithUnknown, Json = Encoding.UTF8.GetBytes(target!.ToJsonString()) };
        }
        catch (JsonException e)
        {
            throw new InvalidDataException($"The record '{key}' was not changed. {e.Message} Use code that knows it, or an Upcast.", e);
        }
    }
}

/// <summary>The record types that a process uses on one deployment. Safe for concurrent use.</summary>
internal sealed class RecordTypes
{
    private readonly ConcurrentDictionary<Type, RecordType> _types = new();
    private readonly ConcurrentDictionary<string, Type> _names = new(StringComparer.Ordinal);
    private readonly IReadOnlyDictionary<Type, RecordOptions> _configured;

    /// <exception cref="InvalidOperationException">A configured type is invalid.</exception>
    public RecordTypes(IReadOnlyDictionary<Type, RecordOptions> configured, JsonSerializerOptions json)
    {
        _configured = configured;
        Json = StoredJson.From(json);
        foreach (var type in configured.Keys)
        {
            TypeName.ThrowIfNotRoot(type, Of(type).Schema.Json.Type);
        }
    }

    public JsonSerializerOptions Json { get; }

    /// <summary>Gets the types that declare an index.</summary>
    public IEnumerable<RecordType> Indexed => _configured.Keys.Select(Of).Where(type => type.Options.Indexes.Count > 0);

    /// <summary>Returns the description of a type or, in a hierarchy, that of its root.</summary>
    /// <exception cref="InvalidOperationException">JSON cannot restore the type, or it has no valid and unique name.</exception>
    public RecordType Of<T>() => Of(typeof(T));

    /// <summary>Returns the description of a type; null if this process has not used it as a record.</summary>
    public RecordType? Find(Type type) => _types.GetValueOrDefault(type);

    private RecordType Of(Type type) => _types.GetOrAdd(type, static (type, types) => types.Create(type), this);

    private RecordType Create(Type type)
    {
        var root = StoredJson.RootOf(type, Json);
        if (root != type)
        {
            return Of(root);
        }
        var created = new RecordType(type, _configured.GetValueOrDefault(type) ?? new RecordOptions(), Json);
        var owner = _names.GetOrAdd(created.Name, type);
        return owner == type ? created : throw TypeName.Clash(created.Name, owner, type);
    }
}
