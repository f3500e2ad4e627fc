namespace AspireRedis.Coordination;

/// <summary>Describes a record type. All settings are optional; see docs/guides/records.md.</summary>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
public sealed partial class RecordBuilder<T>
    where T : class
{
    internal RecordBuilder(RecordDeclaration options) => Options = options;

    internal RecordDeclaration Options { get; }

    /// <summary>Sets the name with which the Redis keys start, instead of that of the <see cref="RedisNameAttribute"/>.</summary>
    /// <remarks>Use it for a class that you cannot change. This service may then write records that another service owns.</remarks>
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

    /// <summary>
    /// Makes this type a projection: the library computes its records, the rows, from the histories of another type. Call it once for
    /// each such type. See docs/guides/projections.md.
    /// </summary>
    /// <remarks>
    /// The rows follow the appends after a moment; see <see cref="IRedisStore.CatchUpAsync"/>. Increase the <see cref="Version"/> when you
    /// change a function, a property or an index. Each version has its own rows, which are built from all histories. Until then, its reads
    /// wait up to 5 s, and then throw a <see cref="ProjectionNotReadyException"/>.
    /// </remarks>
    /// <typeparam name="TSource">A record type with a history. This service need not declare its folds.</typeparam>
    /// <param name="empty">The state of a row before its first event.</param>
    /// <param name="configure">Declares the events that change rows.</param>
    /// <exception cref="ArgumentException">The type is already projected.</exception>
    public RecordBuilder<T> Projects<TSource>(T empty, Action<ProjectionBuilder<T>> configure)
        where TSource : class
    {
        ArgumentNullException.ThrowIfNull(empty);
        return AddSource(typeof(TSource), empty, configure);
    }

    /// <summary>
    /// Makes this type a projection with one row for each record of another type. An event creates that row; see
    /// <see cref="ProjectionBuilder{TRow}.StartsWith"/>. For shared rows or several sources, pass an empty row instead.
    /// </summary>
    /// <inheritdoc cref="Projects{TSource}(T, Action{ProjectionBuilder{T}})"/>
    public RecordBuilder<T> Projects<TSource>(Action<ProjectionBuilder<T>> configure)
        where TSource : class
        => AddSource(typeof(TSource), empty: null, configure);

    private RecordBuilder<T> AddSource(Type source, T? empty, Action<ProjectionBuilder<T>> configure)
    {
        ArgumentNullException.ThrowIfNull(configure);
        if (Options.Projected.Exists(other => other.Type == source))
        {
            throw new ArgumentException($"{typeof(T)} already projects {source}. Declare all its events in one call.");
        }

        var projected = new ProjectedType(source, empty, Rules: []);
        configure(new ProjectionBuilder<T>(projected.Rules));
        Options.Projected.Add(projected);
        return this;
    }
}
