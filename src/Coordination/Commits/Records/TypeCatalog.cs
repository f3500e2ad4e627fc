using System.Text;

namespace AspireRedis.Coordination;

/// <summary>The stage of each <see cref="TypeChange"/> of one record type in one partition. Immutable.</summary>
/// <remarks>
/// Commits check the catalog's key, so a stalled instance cannot write by outdated rules. Until that key exists, the
/// catalog consists of the <see cref="PartitionLayout.FirstChanges"/>, which need no migration. An instance that was
/// already running at the first write may still write without them. Its first write then makes a migration necessary.
/// </remarks>
internal sealed class TypeCatalog(RecordType type, StoredValue stored)
{
    private readonly bool _isStored = stored.Value is not null;
    private readonly Dictionary<TypeChange, ChangeStage> _stages = Parse(type, stored);

    /// <summary>Gets a value indicating whether a write of this instance must store the catalog too.</summary>
    public bool IsChangedByWrite
        => ChangesBefore(ChangeStage.Used).Any() || (!_isStored && _stages.ContainsValue(ChangeStage.Used));

    public static string KeyOf(RecordType type, string tag) => $"lock:{type.Name}:{tag}:indexes";

    /// <summary>Returns this instance's declared changes that have not yet reached the given stage.</summary>
    public IEnumerable<TypeChange> ChangesBefore(ChangeStage stage)
        => type.Changes.Where(change => _stages.GetValueOrDefault(change) < stage);

    /// <summary>Returns the serialized catalog, with each of this instance's changes advanced to at least the given stage.</summary>
    public byte[] AdvanceTo(ChangeStage stage, params IEnumerable<string> writingServices)
    {
        var stages = new Dictionary<TypeChange, ChangeStage>(_stages);
        foreach (var change in ChangesBefore(stage).Concat(writingServices.Select(TypeChange.WrittenBy)))
        {
            stages[change] = stage;
        }

        return Encoding.UTF8.GetBytes(string.Join(',', stages.Select(entry => $"{entry.Key}={entry.Value}")));
    }

    public bool IsRemoved(string index)
        => type.Options.RemovedIndexes.Contains(index) || _stages.ContainsKey(TypeChange.Remove(index));

    public void ThrowIfIncomplete(RecordIndex index)
    {
        if (IsRemoved(index.Name))
        {
            throw new InvalidOperationException(DescribeRemoval(index.Name));
        }

        if (_stages.GetValueOrDefault(TypeChange.Add(index)) != ChangeStage.Finished)
        {
            throw new InvalidOperationException(
                $"The index '{index.Name}' lacks records of '{type.Name}' until its migration has finished. "
                + "The health check 'records' and IRecordMigrations show the progress.");
        }
    }

    public void ThrowIfWriterIsOutdated()
    {
        if ((FindNewerVersion(ChangeStage.Required) ?? FindUndeclaredIndex()) is { } problem)
        {
            throw new InvalidOperationException($"Nothing was written. {problem}");
        }
    }

    /// <summary>Returns the reason why this instance's declaration is outdated; null if it is up to date.</summary>
    public string? FindOutdatedDeclaration(string service)
    {
        if (type.Options.Indexes.Keys.FirstOrDefault(IsRemoved) is { } removed)
        {
            return DescribeRemoval(removed);
        }

        // After a rollback, the service will probably write the type again.
        var isWriter = type.IsWriter || _stages.ContainsKey(TypeChange.WrittenBy(service));
        return FindNewerVersion(ChangeStage.Used) ?? (isWriter ? FindUndeclaredIndex() : null);
    }

    private static Dictionary<TypeChange, ChangeStage> Parse(RecordType type, StoredValue stored)
    {
        if (stored.Value is { } bytes)
        {
            return Encoding.UTF8.GetString(bytes.Span).Split(',', StringSplitOptions.RemoveEmptyEntries)
                .Select(entry => entry.Split('='))
                .ToDictionary(parts => new TypeChange(parts[0]), parts => Enum.Parse<ChangeStage>(parts[1]));
        }

        var undeclaredStage = type.InstanceStartedAt < type.Layout.FirstWriteAt ? ChangeStage.Used : ChangeStage.Finished;
        return type.Layout.FirstChanges.Split(',', StringSplitOptions.RemoveEmptyEntries)
            .Select(text => new TypeChange(text))
            .ToDictionary(change => change, change => type.Changes.Contains(change) ? ChangeStage.Finished : undeclaredStage);
    }

    private IEnumerable<TypeChange> UndeclaredChanges(ChangeStage minStage)
        => _stages.Keys.Where(change => !type.Changes.Contains(change) && _stages[change] >= minStage);

    private string? FindNewerVersion(ChangeStage minStage)
    {
        var newest = UndeclaredChanges(minStage).MaxBy(change => change.Version);
        if (newest is null || newest.Version <= type.Options.Version)
        {
            return null;
        }

        return $"Records of '{type.Name}' have {newest}, but this code has version {type.Options.Version}. "
            + $"Deploy code with {newest} or higher.";
    }

    private string? FindUndeclaredIndex()
    {
        foreach (var change in UndeclaredChanges(ChangeStage.Required))
        {
            if (change.AddedIndex is { } name && !IsRemoved(name))
            {
                return $"This code cannot write '{type.Name}', because it does not declare the {change}. "
                    + $"Deploy code that declares this index, or RemoveIndex(\"{name}\").";
            }
        }

        return null;
    }

    private string DescribeRemoval(string index)
        => $"Newer code has removed the index '{index}' of '{type.Name}'. Delete its declaration, or give it a new name.";
}
