using System.Buffers;
using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Text.Unicode;

namespace AspireRedis.Coordination;

/// <summary>The settings of a record type. All are optional.</summary>
public sealed class RecordOptions
{
    /// <summary>
    /// Gets or sets the name with which the Redis keys start. The default is the type's name in kebab case, so set it before you rename a
    /// type that has data.
    /// </summary>
    public string? Name { get; set; }

    /// <summary>
    /// Gets or sets the partitions. The id of a record selects its partition. The default is null, which means the default partition.
    /// </summary>
    public Partitions? Partitions { get; set; }
}

/// <summary>Builds the keys of a record type, and converts its values. Immutable and safe for concurrent use.</summary>
internal sealed class RecordType(string name, Partitions? partitions, JsonTypeInfo json)
{
    private const int MaxIdBytes = 512;

    public string Name => name;

    public PartitionLayout Layout { get; } = new(name, partitions);

    /// <summary>Returns the name of the lock in which callers wait for a record.</summary>
    /// <remarks>The suffix keeps an id such as <c>a:queue</c> apart from the queue of another record's lock.</remarks>
    public static string LockOf(string key) => $"lock:{key}:record";

    /// <summary>Returns the name of the type in a record's key.</summary>
    public static string NameIn(string key) => key[..key.IndexOf(":{", StringComparison.Ordinal)];

    /// <exception cref="ArgumentException">The id is empty, too long or not valid Unicode.</exception>
    public string KeyOf(string id) => $"{name}:{TagOf(id)}:{id}";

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
                => throw new ArgumentException($"The id of a '{name}' must not be longer than {MaxIdBytes} bytes.", nameof(id)),
            _ => throw new ArgumentException($"The id of a '{name}' must not contain half of a surrogate pair.", nameof(id)),
        };
    }

    public string IndexKeyOf(string index, string tag)
    {
        ArgumentException.ThrowIfNullOrEmpty(index);
        return $"index:{name}:{tag}:{index}";
    }

    public byte[] Serialize(object value) => JsonSerializer.SerializeToUtf8Bytes(value, json);

    /// <exception cref="InvalidDataException">The value is not a record of this type.</exception>
    public T? Deserialize<T>(string key, ReadOnlyMemory<byte>? value)
        where T : class
    {
        try
        {
            return value is { } bytes ? (T?)JsonSerializer.Deserialize(bytes.Span, json) : null;
        }
        catch (JsonException e)
        {
            throw new InvalidDataException($"The record '{key}' is not a valid {typeof(T)}: {e.Message}", e);
        }
    }
}

/// <summary>The record types that a process uses on one deployment. Safe for concurrent use.</summary>
internal sealed class RecordTypes(IReadOnlyDictionary<Type, RecordOptions> configured, JsonSerializerOptions json)
{
    private readonly ConcurrentDictionary<Type, RecordType> _types = new();
    private readonly ConcurrentDictionary<string, Type> _names = new(StringComparer.Ordinal);

    /// <exception cref="InvalidOperationException">The type has no valid and unique name.</exception>
    public RecordType Of<T>() => _types.GetOrAdd(typeof(T), static (type, types) => types.Create(type), this);

    /// <summary>Returns the description of a type; null if this process has not used it as a record.</summary>
    public RecordType? Find(Type type) => _types.GetValueOrDefault(type);

    private RecordType Create(Type type)
    {
        var options = configured.GetValueOrDefault(type);
        var name = TypeName.Of(type, options?.Name);
        return _names.GetOrAdd(name, type) is var other && other != type ? throw TypeName.Clash(name, other, type)
            : new RecordType(name, options?.Partitions, json.GetTypeInfo(type));
    }
}
