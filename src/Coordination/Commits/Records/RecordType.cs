using System.Buffers;
using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Unicode;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Builds the keys of a record type, and converts its values. Safe for concurrent use.</summary>
internal sealed class RecordType
{
    /// <summary>The text between the name of a projection and its version. No other name may contain it.</summary>
    public const string VersionMark = "@v";

    public const int MaxIdBytes = InputLimits.MaxIdBytes;

    // Permissions and the restore of a region recognize the records of jobs by this prefix, so no other type may use it.
    public const string JobPrefix = "recurring-job-";

    private readonly Dictionary<int, Schema> _earlier;
    private readonly string _shapeWithUnknown;

    /// <exception cref="InvalidOperationException">JSON cannot restore the type, or an option is invalid.</exception>
    public RecordType(Type type, RecordDeclaration options, RecordPolicy policy, JsonSerializerOptions json)
    {
        Options = options;
        InputLimits.CheckName(options.Name, "The name of a record");
        NameWithoutVersion = TypeName.Of(type, options.Name);
        Policy = policy;
        Name = policy.NameInKeys(type, NameWithoutVersion, options.Version);
        options.Validate(type);

        Changes = TypeChange.AllOf(options);
        IsWriter = Changes.Count > 0;

        Layout = new PartitionLayout(Name, options.Partitions);
        OwnerClass = options.Name is null ? ClassName.Of(type) : null;
        Schema = new Schema(type, json);
        _earlier = options.Upcasts.ToDictionary(
            earlier => earlier.Key,
            earlier => new Schema(earlier.Value.Type, json));

        Indexes = [.. options.Indexes.Values];
        var indexes = string.Join(' ', Indexes.Select(index => index.Label));
        var history = options.Fold is null ? "" : "#";
        Shape = HashOf($"{options.Version} {Schema.Description} {indexes}{history}");
        _shapeWithUnknown = HashOf(Shape);
        PropertyChecksum = HashOf(string.Join(' ', Schema.PropertyNames));
    }

    public string Name { get; }

    public string NameWithoutVersion { get; }

    public RecordPolicy Policy { get; }

    /// <summary>Gets or sets the cached result of <see cref="ChangeStream.EventTypeOf"/>.</summary>
    public EventType? ChangeEvents { get; set; }

    public RecordDeclaration Options { get; }

    public RecordIndex[] Indexes { get; }

    public IReadOnlyList<TypeChange> Changes { get; }

    /// <summary>Gets or sets a value indicating whether this instance has read or written the type.</summary>
    public bool IsUsed { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether this instance has tried to write records of this type, or may migrate them.
    /// </summary>
    public bool IsWriter { get; set; }

    /// <summary>Gets or sets a value indicating whether this instance has code that waits for signals of this type.</summary>
    public bool IsAwaitedSignal { get; set; }

    public PartitionLayout Layout { get; }

    /// <summary>Gets the class with which a writer claims the name; null if an option has given the name, which shares it.</summary>
    public string? OwnerClass { get; }

    public Schema Schema { get; }

    /// <summary>Gets the <see cref="StoredRecord.Shape"/> of records that have no unknown properties.</summary>
    public string Shape { get; }

    /// <summary>Gets a text that is equal for classes whose stored properties have the same names.</summary>
    public string PropertyChecksum { get; }

    /// <summary>Gets the cached <see cref="TypeCatalog"/> of each partition, by hash tag.</summary>
    public ConcurrentDictionary<string, StoredValue> Catalogs { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets the names of the indexes that have answered a query of this instance.</summary>
    public ConcurrentDictionary<string, bool> QueriedIndexes { get; } = new(StringComparer.Ordinal);

    /// <summary>Returns the name of a record's lock, which transactions acquire after a conflict.</summary>
    /// <remarks>
    /// The id is hashed, because it can be personal data, and the key with the lock's fencing token outlives the
    /// record.
    /// </remarks>
    public static string LockOf(string key)
    {
        // A job's id is not hashed, because ACL rules match it. Without the suffix, an id such as 'a:queue' would
        // produce the key of another lock's queue.
        if (key.StartsWith(JobPrefix, StringComparison.Ordinal))
        {
            return $"lock:{key}:record";
        }

        var idStart = key.IndexOf("}:", StringComparison.Ordinal) + 2;
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        SHA256.HashData(Encoding.UTF8.GetBytes(key, idStart, key.Length - idStart), hash);
        return $"lock:{key.AsSpan(0, idStart)}{Convert.ToHexStringLower(hash[..12])}:record";
    }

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
        if (status != OperationStatus.Done)
        {
            throw new ArgumentException(
                $"The id of a '{Name}' must not be longer than {MaxIdBytes} bytes, or contain half of a surrogate pair.",
                nameof(id));
        }

        return Layout.Tags[Layout.NumberOf(id)];
    }

    public string IndexKeyOf(string list, string tag) => $"index:{Name}:{tag}:{list}";

    /// <summary>Returns the key of the sorted set in which <see cref="IndexSweeper"/> finds expired records.</summary>
    public string SweepKeyOf(string tag) => IndexKeyOf("@expiring", tag);

    /// <exception cref="ArgumentException">The type declares no such index.</exception>
    public RecordIndex IndexOf(RecordIndex index)
    {
        if (!Options.Indexes.TryGetValue(index.Name, out var declared))
        {
            throw new ArgumentException(
                $"The record '{Name}' has no index '{index.Name}'. Declare it with Record<T>(record => record.Index(...)).",
                nameof(index));
        }

        if (!declared.Matches(index))
        {
            throw new ArgumentException(
                $"The record '{Name}' declares another index with the name '{index.Name}'. Pass the index that it declares.",
                nameof(index));
        }

        return declared;
    }

    /// <exception cref="InvalidOperationException">JSON cannot restore the value.</exception>
    public byte[] Serialize(object value) => Schema.SerializeChecked(value);

    /// <summary>Returns the schema that reads a version; null if this code has none.</summary>
    public Schema? SchemaOf(int version) => version == Options.Version ? Schema : _earlier.GetValueOrDefault(version);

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

    /// <summary>Returns whether a record was written with the current definition of the type.</summary>
    public bool IsCurrent(StoredRecord stored) => stored.Shape == Shape || stored.Shape == _shapeWithUnknown;

    /// <summary>Returns false if there is no record, or if its header shows that it never expires.</summary>
    public bool MayExpire(StoredRecord? stored)
    {
        if (stored is null)
        {
            return false;
        }

        // Only code with indexes stores the expiry.
        return Indexes.Length == 0 || !IsCurrent(stored) || Memberships.Of(stored).ExpiresAt is not null;
    }

    /// <summary>Returns whether other folds have computed a record, so that its events must be replayed.</summary>
    public bool NeedsReplay([NotNullWhen(true)] StoredRecord? stored)
        => Options.Fold is not null && stored is not null && (stored.Version != Options.Version || LacksProperty(stored));

    /// <summary>Returns the value of a record; null if the key does not exist.</summary>
    /// <exception cref="InvalidDataException">The value is not a readable <typeparamref name="T"/>.</exception>
    public T? Read<T>(string key, StoredRecord? stored)
        where T : class
    {
        if (stored is null)
        {
            return null;
        }

        var record = Read(key, stored);
        return record as T
            ?? throw new InvalidDataException($"The record '{key}' is a {record.GetType()}, not a {typeof(T)}.");
    }

    /// <exception cref="InvalidDataException">The record is unreadable.</exception>
    public object Read(string key, StoredRecord stored)
    {
        try
        {
            return stored.Version == Options.Version ? ReadOwnVersion(stored) : Upcast(key, stored);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // Constructors, converters and upcasts can throw any exception.
            throw new InvalidDataException(
                $"The record '{key}' cannot be read as a {Schema.Json.Type}. {e.Message}",
                e);
        }
    }

    /// <summary>Returns whether a readable record has properties that this code does not know.</summary>
    public bool HasUnknownProperties(StoredRecord stored)
    {
        if (stored.Shape == Shape || stored.Version != Options.Version)
        {
            return false;
        }

        var known = ToNode(Schema.Deserialize(stored.Json));
        return JsonComparison.FindLoss(Parse(stored.Json), known) is not null;
    }

    /// <summary>Returns whether newer code has computed a state that has exactly the properties of this code's class.</summary>
    public bool IsNewerWithSameProperties(StoredRecord stored)
    {
        if (stored.Version <= Options.Version || TryCopy(stored.Json) is not { } copy)
        {
            return false;
        }

        var json = Parse(stored.Json);
        return JsonComparison.FindLoss(json, copy) is null && JsonComparison.FindLoss(copy, json) is null;
    }

    /// <summary>Returns whether this version or a newer one has stored the same value for each property of a state.</summary>
    public bool AgreesWith(StoredRecord stored, object state)
        => stored.Version >= Options.Version && JsonComparison.FindLoss(ToNode(state), Parse(stored.Json)) is null;

    /// <summary>Returns the value that a write stores; null if it deletes the record.</summary>
    /// <exception cref="InvalidDataException">The write would lose a part of the earlier record.</exception>
    public byte[]? Encode(RecordWrite write, StoredRecord? earlier, string memberships)
    {
        if (write.Json is null)
        {
            return null;
        }

        var record = new StoredRecord(write.HasUnknownProperties ? _shapeWithUnknown : Shape, Options.Version, memberships, write.Json);

        // In the state of a fold, an unknown property would miss this event. Without it, the code that knows it replays the history.
        if (earlier is not null && earlier.Shape != Shape && !write.IsReplacement && Options.Fold is null)
        {
            record = KeepUnknown(write.Key, earlier, record);
        }

        return record.ToBytes();
    }

    private static string HashOf(string text)
    {
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(text));
        return Convert.ToHexStringLower(hash)[..StoredRecord.ShapeLength];
    }

    private static JsonNode Parse(ReadOnlyMemory<byte> json) => JsonNode.Parse(json.Span)!;

    private JsonNode ToNode(object value) => Parse(Schema.Serialize(value));

    /// <summary>Returns whether a state lacks a property of the class, whose value its history determines.</summary>
    private bool LacksProperty(StoredRecord stored)
    {
        if (IsCurrent(stored) || Memberships.Of(stored).Version == 0)
        {
            return false;
        }

        // Without a default for the missing property, the state is unreadable.
        return TryCopy(stored.Json) is not { } copy || JsonComparison.FindLoss(copy, Parse(stored.Json)) is not null;
    }

    /// <summary>Returns JSON after this code has read it and written it again; null if it cannot read it.</summary>
    private JsonNode? TryCopy(ReadOnlyMemory<byte> json)
    {
        try
        {
            return ToNode(Schema.Deserialize(json));
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // Constructors and converters can throw any exception.
            return null;
        }
    }

    private object ReadOwnVersion(StoredRecord stored)
    {
        var value = Schema.Deserialize(stored.Json);
        if (IsCurrent(stored))
        {
            return value;
        }

        var json = Parse(stored.Json);
        var known = ToNode(value);
        if (JsonComparison.FindChange(json, known) is { } change)
        {
            var remedy = Options.Fold is null ? "Add a Version and an Upcast." : "Increase the Version.";
            throw new JsonException($"{change} {remedy}");
        }

        return value;
    }

    private object Upcast(string key, StoredRecord stored)
    {
        if (!_earlier.TryGetValue(stored.Version, out var schema))
        {
            var remedy = stored.Version > Options.Version ? "Upgrade this instance." : "Add an Upcast.";
            throw new JsonException(
                $"It has version {stored.Version}, but this code has version {Options.Version}. {remedy}");
        }

        var old = schema.Deserialize(stored.Json);
        if (JsonComparison.FindLoss(Parse(stored.Json), Parse(schema.Serialize(old))) is { } loss)
        {
            throw new JsonException($"{loss} The class of the Upcast must match version {stored.Version}.");
        }

        var value = Options.Upcasts[stored.Version].Convert(old)
            ?? throw new JsonException("The Upcast returned null.");
        ThrowIfIndexedValueChanged(key, stored, value);
        return value;
    }

    private void ThrowIfIndexedValueChanged(string key, StoredRecord stored, object upcast)
    {
        foreach (var index in Options.Indexes.Values)
        {
            var list = Array.Find(Memberships.Of(stored).Lists, index.HasList);
            if (list is not null && list != index.Place(upcast, IdIn(key)!, Schema.Json.Options)?.List)
            {
                throw new JsonException(
                    $"The Upcast changes its value in the index '{index.Name}'. "
                    + "Give the index a new name, and declare RemoveIndex for the old one.");
            }
        }
    }

    private StoredRecord KeepUnknown(string key, StoredRecord earlier, StoredRecord record)
    {
        var value = Read(key, earlier);
        if (earlier.Version != Options.Version)
        {
            return record;
        }

        var stored = Parse(earlier.Json);
        var known = ToNode(value);
        if (JsonComparison.FindLoss(stored, known) is null)
        {
            return record;
        }

        try
        {
            var discriminator = StoredJson.DiscriminatorOf(Schema.Json);
            var json = UnknownProperties.Keep(stored, known, Parse(record.Json), discriminator).ToJsonString();
            return record with { Shape = _shapeWithUnknown, Json = Encoding.UTF8.GetBytes(json) };
        }
        catch (JsonException e)
        {
            throw new InvalidDataException(
                $"The record '{key}' was not changed. {e.Message} Upgrade this instance.",
                e);
        }
    }
}
