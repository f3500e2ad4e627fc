using System.Globalization;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>The stage of each <see cref="TypeChange"/> of one record type in one partition. Immutable.</summary>
/// <remarks>
/// The first record of a partition is committed together with its catalog, so Redis cannot lose only the catalog. Commits
/// check the catalog's key, so a stalled instance cannot write by outdated rules.
/// </remarks>
internal sealed class TypeCatalog
{
    private readonly RecordType _type;
    private readonly bool _isStored;
    private readonly string _text;
    private readonly Dictionary<TypeChange, ChangeStage> _stages = [];
    private readonly bool _lacksFirstChange;

    public TypeCatalog(RecordType type, StoredValue stored)
    {
        _type = type;
        _isStored = stored.Value is not null;
        _text = stored.Value is { } bytes ? Encoding.UTF8.GetString(bytes.Span) : type.Layout.FirstCatalog;
        foreach (var entry in _text.Split(',', StringSplitOptions.RemoveEmptyEntries))
        {
            var parts = entry.Split('=');
            var change = new TypeChange(parts[0]);
            if (!Enum.TryParse(parts[1], out ChangeStage stage))
            {
                stage = StageOfFirstChange(change, DateTimeOffset.Parse(parts[1], CultureInfo.InvariantCulture));
                _lacksFirstChange |= stage == ChangeStage.Used;
            }

            _stages[change] = stage;
        }
    }

    public static string KeyOf(RecordType type, string tag) => $"{type.Name}:catalog:{tag}";

    /// <summary>Returns the serialized catalog that this instance must store with a record; null if nothing must be stored.</summary>
    public byte[]? AdvanceForWrite()
    {
        if (_lacksFirstChange || ChangesBefore(ChangeStage.Used).Any())
        {
            return AdvanceTo(ChangeStage.Used);
        }

        // All services share the record types of jobs, so no service has the permission to write those catalogs.
        return _isStored || _type.BelongsToJobs ? null : Encoding.UTF8.GetBytes(_text);
    }

    /// <summary>Returns this instance's declared changes that have not yet reached the given stage.</summary>
    public IEnumerable<TypeChange> ChangesBefore(ChangeStage stage)
        => _type.Changes.Where(change => _stages.GetValueOrDefault(change) < stage);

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
        => _type.Options.RemovedIndexes.Contains(index) || _stages.ContainsKey(TypeChange.Remove(index));

    public void ThrowIfIncomplete(RecordIndex index)
    {
        if (IsRemoved(index.Name))
        {
            throw new InvalidOperationException(DescribeRemoval(index.Name));
        }

        if (_stages.GetValueOrDefault(TypeChange.Add(index)) != ChangeStage.Finished)
        {
            throw new InvalidOperationException(
                $"The index '{index.Name}' lacks records of '{_type.Name}' until its migration has finished. "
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
        if (_type.Options.Indexes.Keys.FirstOrDefault(IsRemoved) is { } removed)
        {
            return DescribeRemoval(removed);
        }

        // After a rollback, the service will probably write the type again.
        var isWriter = _type.IsWriter || _stages.ContainsKey(TypeChange.WrittenBy(service));
        return FindNewerVersion(ChangeStage.Used) ?? (isWriter ? FindUndeclaredIndex() : null);
    }

    /// <summary>Returns the stage of a change that the type has had since its first write.</summary>
    /// <remarks>
    /// Such a change needs no migration. However, an instance that was already running may still write without it. That write
    /// makes a migration necessary.
    /// </remarks>
    private ChangeStage StageOfFirstChange(TypeChange change, DateTimeOffset firstWriteAt)
    {
        var mayWriteWithout = !_type.Changes.Contains(change) && _type.InstanceStartedAt < firstWriteAt;
        return mayWriteWithout ? ChangeStage.Used : ChangeStage.Finished;
    }

    private IEnumerable<TypeChange> UndeclaredChanges(ChangeStage minStage)
        => _stages.Keys.Where(change => !_type.Changes.Contains(change) && _stages[change] >= minStage);

    private string? FindNewerVersion(ChangeStage minStage)
    {
        var newest = UndeclaredChanges(minStage).MaxBy(change => change.Version);
        if (newest is null || newest.Version <= _type.Options.Version)
        {
            return null;
        }

        return $"Records of '{_type.Name}' have {newest}, but this code has version {_type.Options.Version}. "
            + $"Deploy code with {newest} or higher.";
    }

    private string? FindUndeclaredIndex()
    {
        foreach (var change in UndeclaredChanges(ChangeStage.Required))
        {
            if (change.AddedIndex is { } name && !IsRemoved(name))
            {
                return $"This code cannot write '{_type.Name}', because it does not declare the {change}. "
                    + $"Deploy code that declares this index, or RemoveIndex(\"{name}\").";
            }
        }

        return null;
    }

    private string DescribeRemoval(string index)
        => $"Newer code has removed the index '{index}' of '{_type.Name}'. Delete its declaration, or give it a new name.";
}
