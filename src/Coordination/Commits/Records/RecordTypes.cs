using System.Collections.Concurrent;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>The record types that an instance uses on one deployment. Safe for concurrent use.</summary>
internal sealed class RecordTypes
{
    private readonly ConcurrentDictionary<Type, RecordType> _types = new();
    private readonly ConcurrentDictionary<string, Type> _names = new(StringComparer.Ordinal);
    private readonly IReadOnlyDictionary<Type, RecordDeclaration> _configured;

    /// <exception cref="InvalidOperationException">A configured type is invalid.</exception>
    public RecordTypes(IReadOnlyDictionary<Type, RecordDeclaration> configured, JsonSerializerOptions json)
    {
        _configured = configured;
        Json = StoredJson.From(json);
        foreach (var type in configured.Keys)
        {
            TypeName.ThrowIfNotRoot(type, Of(type).Schema.Json.Type);
        }
    }

    public JsonSerializerOptions Json { get; }

    /// <summary>Gets the types that were declared or used so far.</summary>
    public IEnumerable<RecordType> All => _types.Values.Distinct();

    /// <summary>Gets the types that declare an index, or the removal of one.</summary>
    public IEnumerable<RecordType> Indexed
        => All.Where(type => type.Options.Indexes.Count + type.Options.RemovedIndexes.Count > 0);

    /// <summary>Returns the description of a type or, in a hierarchy, that of its root.</summary>
    /// <exception cref="InvalidOperationException">JSON cannot restore the type, or it has no valid and unique name.</exception>
    public RecordType Of<T>()
    {
        var type = Of(typeof(T));
        type.IsUsed = true;
        return type;
    }

    /// <summary>Returns the description of a type; null if this instance has not used it as a record.</summary>
    public RecordType? Find(Type type) => _types.GetValueOrDefault(type);

    public RecordType Of(Type type) => _types.GetOrAdd(type, static (type, types) => types.Create(type), this);

    private RecordType Create(Type type)
    {
        var root = StoredJson.RootOf(type, Json);
        if (root != type)
        {
            return Of(root);
        }

        var declaration = _configured.GetValueOrDefault(type) ?? new RecordDeclaration();
        var created = new RecordType(type, declaration, Json);
        var owner = _names.GetOrAdd(created.Name, type);
        if (owner != type)
        {
            throw TypeName.Clash(created.Name, owner, type);
        }

        return created;
    }
}
