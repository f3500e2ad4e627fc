namespace AspireRedis.Coordination;

/// <summary>The settings of a record type. A <see cref="RecordBuilder{T}"/> fills them in.</summary>
internal sealed class RecordDeclaration
{
    public string? Name { get; set; }

    public Partitions? Partitions { get; set; }

    public int Version { get; set; } = 1;

    public Dictionary<int, RecordUpcast> Upcasts { get; } = [];

    public SortedDictionary<string, RecordIndex> Indexes { get; } = new(StringComparer.Ordinal);

    public SortedSet<string> RemovedIndexes { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets or sets the functions that apply events; null if the type has no history.</summary>
    public RecordFold? Fold { get; set; }

    /// <summary>
    /// Gets a value indicating whether each record has index or history metadata; see <see cref="Memberships"/>.
    /// </summary>
    public bool HasMemberships => Indexes.Count > 0 || Fold is not null;
}

/// <summary>The conversion from an earlier version of a record type.</summary>
internal sealed record RecordUpcast(Type Type, Func<object, object> Convert, bool KeepsIndexes);
