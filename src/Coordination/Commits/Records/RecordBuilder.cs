namespace AspireRedis.Coordination;

/// <summary>Describes a record type. All settings are optional; see docs/guides/records.md.</summary>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
public sealed partial class RecordBuilder<T>
    where T : class
{
    internal RecordBuilder(RecordDeclaration options) => Options = options;

    internal RecordDeclaration Options { get; }

    /// <summary>Sets the name with which the Redis keys start. The default is the type's name in kebab case.</summary>
    /// <remarks>
    /// A default name belongs to the first class that writes to it. Set the name before you rename that class or change its namespace,
    /// or to share the records with a class of another service.
    /// </remarks>
    /// <param name="name">The name, without braces.</param>
    /// <exception cref="ArgumentException">The name is empty.</exception>
    public RecordBuilder<T> Name(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        Options.Name = name;
        return this;
    }

    /// <summary>Sets the version. The default is 1. Increase it when you rename, remove or retype a property.</summary>
    /// <remarks>
    /// Code with a lower version neither reads nor overwrites records of this version, unless they have a history. For
    /// such a type, also increase the version when you change a fold. The records are then rebuilt from their events.
    /// </remarks>
    /// <param name="version">The version, which must be above each version in <see cref="Upcast"/>.</param>
    /// <exception cref="ArgumentOutOfRangeException">The version is less than 1.</exception>
    public RecordBuilder<T> Version(int version)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(version, 1);
        Options.Version = version;
        return this;
    }

    /// <summary>Converts records of an earlier version when they are read. A migration stores the results.</summary>
    /// <typeparam name="TEarlier">A type with all properties that the earlier version has stored.</typeparam>
    /// <param name="version">The earlier version.</param>
    /// <param name="upcast">Converts the record. It must have no side effects. If it throws, the record is unreadable.</param>
    /// <param name="keepsIndexes">
    /// true to confirm that the conversion changes no value or sort key in an existing index. A type with indexes must
    /// pass true. If the conversion affects an index, give that index a new name.
    /// </param>
    /// <exception cref="ArgumentException">The version already has a conversion.</exception>
    public RecordBuilder<T> Upcast<TEarlier>(int version, Func<TEarlier, T> upcast, bool keepsIndexes = false)
        where TEarlier : class
    {
        ArgumentNullException.ThrowIfNull(upcast);
        var conversion = new RecordUpcast(typeof(TEarlier), earlier => upcast((TEarlier)earlier), keepsIndexes);
        if (!Options.Upcasts.TryAdd(version, conversion))
        {
            throw new ArgumentException($"Version {version} of {typeof(T)} already has a conversion.", nameof(version));
        }

        return this;
    }
}
