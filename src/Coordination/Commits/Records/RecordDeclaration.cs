using System.Reflection;

namespace AspireRedis.Coordination;

/// <summary>The settings of a record type. A <see cref="RecordBuilder{T}"/> fills them in.</summary>
internal sealed class RecordDeclaration
{
    public string? Name { get; set; }

    /// <summary>Gets a value indicating whether the type has a <see cref="LibraryRecordAttribute"/>.</summary>
    public bool IsOfLibrary { get; private init; }

    public Partitions? Partitions { get; set; }

    public int Version { get; set; } = 1;

    public Dictionary<int, RecordUpcast> Upcasts { get; } = [];

    public SortedDictionary<string, RecordIndex> Indexes { get; } = new(StringComparer.Ordinal);

    public SortedSet<string> RemovedIndexes { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets or sets the functions that apply events; null if the type has no history.</summary>
    public RecordFold? Fold { get; set; }

    /// <summary>Gets the record types from whose histories the records are computed; none unless the type is a projection.</summary>
    public List<ProjectedType> Projected { get; } = [];

    /// <summary>Returns the settings of a type that the application has not declared.</summary>
    public static RecordDeclaration DefaultOf(Type type)
    {
        var own = type.GetCustomAttribute<LibraryRecordAttribute>();
        return new RecordDeclaration { Name = own?.Name, IsOfLibrary = own is not null };
    }

    /// <exception cref="InvalidOperationException">The settings contradict each other.</exception>
    public void Validate(Type type)
    {
        if (Upcasts.Keys.Any(earlier => earlier >= Version))
        {
            throw new InvalidOperationException(
                $"The Version of the record {type} must be above each version in Upcast.");
        }

        var hasGlobalValue = Indexes.Values.Any(index => index.IsUnique && !index.IsPerPartitionKey);
        if (hasGlobalValue && Partitions?.Count > 1)
        {
            throw new InvalidOperationException(
                $"The record {type} has several partitions, so no transaction can check a UniqueIndex. Use a "
                + "UniquePerPartitionKeyIndex, or keep the value in a record type without partitions.");
        }

        if (Fold is { Starts.Count: 0 })
        {
            throw new InvalidOperationException($"The record {type} declares a Fold, so it also needs StartsWith.");
        }

        if (Fold is not null && Upcasts.Count > 0)
        {
            throw new InvalidOperationException(
                $"The record {type} has a history, so a new Version rebuilds it from its events. Delete the Upcast.");
        }

        if (Projected.Count > 0 && (Fold is not null || Upcasts.Count > 0))
        {
            throw new InvalidOperationException(
                $"The record {type} is a projection, so a new Version builds it again. It can have neither a Fold nor an Upcast.");
        }

        Projected.ForEach(source => ValidateStartOfRows(type, source));
        if (Indexes.Count > 0 && Upcasts.Values.Any(upcast => !upcast.KeepsIndexes))
        {
            throw new InvalidOperationException(
                $"The record {type} has indexes, which still contain the values from before its Upcast. "
                + "Give a new name to each index whose value or order the upcast changes. "
                + "Then confirm this with 'keepsIndexes: true'.");
        }
    }

    private void ValidateStartOfRows(Type type, ProjectedType source)
    {
        var hasStart = source.Rules.Exists(rule => rule.IsStart);
        var hasEmptyRow = source.EmptyRow is not null;
        if (hasStart == hasEmptyRow)
        {
            throw new InvalidOperationException(
                $"The projection {type} needs either an empty row or StartsWith for {source.Type}, but not both.");
        }

        if (hasStart && (Projected.Count > 1 || !source.Rules.TrueForAll(rule => rule.HasOwnRow)))
        {
            throw new InvalidOperationException(
                $"Several records feed the rows of {type} in no common order, so an event could arrive before the start of its row. "
                + "Replace StartsWith with On, and pass an empty row to Projects.");
        }
    }
}

/// <summary>The conversion from an earlier version of a record type.</summary>
internal sealed record RecordUpcast(Type Type, Func<object, object> Convert, bool KeepsIndexes);
