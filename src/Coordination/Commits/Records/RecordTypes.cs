using System.Collections.Concurrent;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>The record types that an instance uses on one deployment. Safe for concurrent use.</summary>
internal sealed class RecordTypes
{
    private readonly ConcurrentDictionary<Type, RecordType> _types = new();
    private readonly ConcurrentDictionary<(string Name, RecordPolicy Policy), Type> _names = new();
    private readonly ConcurrentDictionary<Type, RecordType> _guesses = new();
    private readonly IReadOnlyDictionary<Type, RecordDeclaration> _configured;
    private readonly Func<RecordDeclaration, RecordPolicy> _policyOf;

    // The keys of these begin like those of a record type with the same name. The id 'dead' would select the dead letters.
    private readonly HashSet<string?> _takenNames = ["lock", "handled"];

    /// <exception cref="InvalidOperationException">A configured type is invalid.</exception>
    public RecordTypes(
        IReadOnlyDictionary<Type, RecordDeclaration> configured,
        Func<RecordDeclaration, RecordPolicy> policyOf,
        JsonSerializerOptions json,
        IEnumerable<string?>? streams = null)
    {
        _takenNames.UnionWith(streams ?? []);
        _configured = configured;
        _policyOf = policyOf;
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

    /// <summary>Adds a type that the application may never use. Another class with its name then takes its place.</summary>
    public RecordType Guess(Type type) => _guesses.GetOrAdd(type, Of);

    public bool IsDeclared(RecordType type) => _configured.ContainsKey(type.Schema.Json.Type);

    private RecordType Create(Type type)
    {
        var root = StoredJson.RootOf(type, Json);
        if (root != type)
        {
            return Of(root);
        }

        var declaration = _configured.GetValueOrDefault(type) ?? RecordDeclaration.DefaultOf(type);
        var created = new RecordType(type, declaration, _policyOf(declaration), Json);
        if (IsNameTaken(created))
        {
            throw new InvalidOperationException(
                $"The records of {type} have the name '{created.Name}', which a stream or the library uses for its keys. "
                + "Configure another Name.");
        }

        // The keys of a projection contain its version, so it can take the name of the records that it replaces.
        var owner = _names.GetOrAdd((created.NameWithoutVersion, created.Policy), type);
        if (owner == type)
        {
            return created;
        }

        if (_guesses.GetValueOrDefault(owner) is not { IsUsed: false } guess)
        {
            throw TypeName.Clash(created.NameWithoutVersion, owner, type);
        }

        _names[(created.NameWithoutVersion, created.Policy)] = type;
        _types.TryRemove(owner, out _);
        created.IsWriter = guess.IsWriter;
        return created;
    }

    private bool IsNameTaken(RecordType type)
    {
        var name = type.NameWithoutVersion;
        var isStreamTaken = type.Options.Fold is not null && _takenNames.Contains(ChangeStream.NameOf(name));
        return isStreamTaken || _takenNames.Contains(name) || name.Contains(RecordType.VersionMark, StringComparison.Ordinal);
    }
}
