using System.Text;

namespace AspireRedis.Coordination;

/// <summary>The stage of each <see cref="TypeChange"/> of one record type in one partition. Immutable.</summary>
/// <remarks>
/// The first record of a partition is committed no earlier than its catalog, so a partition without a catalog is empty.
/// A commit that has read the catalog checks its version, so a stalled instance cannot miss the start of a migration.
/// </remarks>
internal sealed class TypeCatalog(RecordType type, StoredValue stored)
{
    private readonly Dictionary<TypeChange, ChangeStage> _stages = Parse(type, stored);

    public string Version => stored.Version;

    public bool IsStored => stored.Value is not null;

    public bool IsProvisional => _stages.ContainsValue(ChangeStage.Provisional);

    /// <summary>Gets a value indicating whether a provisional change should now refuse older writers.</summary>
    public bool HasChangeToFinish => type.Changes.Any(change => StageOf(change) == ChangeStage.Provisional && !StaysTolerant(change));

    /// <summary>Gets a value indicating whether a write of this instance must store the catalog too.</summary>
    public bool IsChangedByWrite => IsStored ? ChangesBefore(ChangeStage.Used).Concat(ChangesUndoneByWrite).Any() : type.Policy.HasCatalog;

    private IEnumerable<TypeChange> ChangesUndoneByWrite
        => _stages.Keys.Where(change => _stages[change] == ChangeStage.Provisional && !type.Changes.Contains(change.Scanned ?? change));

    /// <summary>Gets the indexes that lack records, and whose migration must notice older writers, because it tolerates them.</summary>
    private IEnumerable<TypeChange> TolerantlyScanned => ChangesBefore(ChangeStage.Provisional).Where(change => change.AddsOrdinaryIndex);

    // Without the suffix, this would be the key of the lease 'NAME:catalog'.
    public static string KeyOf(RecordType type, string tag) => $"{type.Name}:catalog:{tag}:changes";

    public bool IsAppliedToAllRecords(TypeChange change)
        => StageOf(change) is ChangeStage.Provisional or ChangeStage.Finished;

    /// <summary>Returns false if the partition is empty, or if all its records have a higher version.</summary>
    public bool MayHaveVersion(int version)
        => IsStored && !_stages.Keys.Any(change => change.Version > version && IsAppliedToAllRecords(change));

    /// <summary>Returns this instance's declared changes that have not yet reached the given stage.</summary>
    public IEnumerable<TypeChange> ChangesBefore(ChangeStage stage)
        => type.Changes.Where(change => StageOf(change) < stage);

    /// <summary>Returns the serialized catalog, with each of this instance's changes advanced to at least the given stage.</summary>
    /// <remarks>An index that <see cref="StaysTolerant"/> advances only to <see cref="ChangeStage.Used"/>.</remarks>
    public byte[] AdvanceTo(ChangeStage stage, params IEnumerable<string> writingServices)
    {
        var stages = new Dictionary<TypeChange, ChangeStage>(_stages);
        foreach (var change in ChangesBefore(stage).Concat(writingServices.Select(TypeChange.WrittenBy)))
        {
            stages[change] = NextStageOf(change, stage);
        }

        if (stage == ChangeStage.Used)
        {
            foreach (var change in ChangesUndoneByWrite)
            {
                stages[change] = stage;
            }
        }

        return Serialize(stages);
    }

    /// <summary>Returns this catalog with the entries of a new scan, in place of those of earlier scans.</summary>
    public TypeCatalog BeginScan(string scanId)
    {
        var stages = _stages.Where(entry => !IsObsoleteScan(entry.Key)).ToDictionary();
        foreach (var change in TolerantlyScanned)
        {
            stages[TypeChange.ScanOf(change, scanId)] = ChangeStage.Provisional;
        }

        return new TypeCatalog(type, stored with { Value = Serialize(stages) });
    }

    /// <summary>Returns false if older code has written since a scan began, so that the scan may have missed a record.</summary>
    public bool IsScanIntact(string? scanId)
        => TolerantlyScanned.All(change => StageOf(TypeChange.ScanOf(change, scanId)) == ChangeStage.Provisional);

    /// <summary>Returns this catalog with the indexes that a complete scan has filled, if that scan is intact.</summary>
    public TypeCatalog EndScan(string? scanId)
    {
        if (!IsScanIntact(scanId))
        {
            return this;
        }

        var stages = _stages.Where(entry => !IsObsoleteScan(entry.Key)).ToDictionary();
        foreach (var change in TolerantlyScanned)
        {
            stages[change] = ChangeStage.Provisional;
        }

        return new TypeCatalog(type, stored with { Value = Serialize(stages) });
    }

    public bool IsRemoved(string index)
        => type.Options.RemovedIndexes.Contains(index) || _stages.ContainsKey(TypeChange.Remove(index));

    /// <summary>Throws unless an index may answer a query, and otherwise adds it to <see cref="RecordType.QueriedIndexes"/>.</summary>
    public void ThrowIfIncomplete(RecordIndex index)
    {
        if (IsRemoved(index.Name))
        {
            throw new InvalidOperationException(DescribeRemoval(index.Name));
        }

        if (!IsAppliedToAllRecords(TypeChange.Add(index)))
        {
            throw new InvalidOperationException(
                $"The index '{index.Name}' lacks records of '{type.Name}' until its migration has finished. "
                + "The health check 'records' and IRecordMigrations show the progress.");
        }

        type.QueriedIndexes.TryAdd(index.Name, true);
    }

    public bool IsComplete(RecordIndex index) => !IsRemoved(index.Name) && IsAppliedToAllRecords(TypeChange.Add(index));

    /// <summary>Returns the reason why each write of this instance would be refused; null if it may write.</summary>
    public string? FindRefusalOfWrites() => FindNewerVersion(ChangeStage.Required) ?? FindUndeclaredIndex();

    public void ThrowIfWriterIsOutdated()
    {
        if (FindRefusalOfWrites() is { } problem)
        {
            throw new InvalidDataException($"Nothing was written. {problem}");
        }
    }

    /// <summary>Returns the reason why this instance's declaration is outdated; null if it is up to date.</summary>
    /// <returns>The identifier of the cause, and its text.</returns>
    public (string Cause, string Text)? FindOutdatedDeclaration(string service)
    {
        if (type.Options.Indexes.Keys.FirstOrDefault(IsRemoved) is { } removed)
        {
            return ($"removed-index:{removed}", DescribeRemoval(removed));
        }

        if (FindNewerVersion(ChangeStage.Used) is { } newer)
        {
            return ("newer-version", newer);
        }

        // After a rollback, the service will probably write the type again.
        var isWriter = type.IsWriter || _stages.ContainsKey(TypeChange.WrittenBy(service));
        return isWriter && FindUndeclaredIndex() is { } undeclared ? ("undeclared-index", undeclared) : null;
    }

    private static Dictionary<TypeChange, ChangeStage> Parse(RecordType type, StoredValue stored)
    {
        if (stored.Value is not { } bytes)
        {
            return type.Changes.ToDictionary(change => change, _ => ChangeStage.Provisional);
        }

        return Encoding.UTF8.GetString(bytes.Span).Split(',', StringSplitOptions.RemoveEmptyEntries)
            .Select(entry => entry.Split('='))
            .ToDictionary(parts => new TypeChange(parts[0]), parts => Enum.Parse<ChangeStage>(parts[1]));
    }

    private static byte[] Serialize(Dictionary<TypeChange, ChangeStage> stages)
        => Encoding.UTF8.GetBytes(string.Join(',', stages.Select(entry => $"{entry.Key}={entry.Value}")));

    private ChangeStage StageOf(TypeChange change) => _stages.GetValueOrDefault(change);

    private ChangeStage NextStageOf(TypeChange change, ChangeStage target)
    {
        if (StaysTolerant(change))
        {
            return IsAppliedToAllRecords(change) ? ChangeStage.Provisional : ChangeStage.Used;
        }

        // A provisional change needs no scan, so it is finished as soon as older writers are refused.
        return IsAppliedToAllRecords(change) ? ChangeStage.Finished : target;
    }

    /// <summary>Returns true for an index that older code may still ignore, because nobody depends on its answers yet.</summary>
    private bool StaysTolerant(TypeChange change)
    {
        // Version 0.3 of the library has required each index from the start of its migration.
        if (!change.AddsOrdinaryIndex || StageOf(change) >= ChangeStage.Required)
        {
            return false;
        }

        return !IsAppliedToAllRecords(change) || !type.QueriedIndexes.ContainsKey(change.AddedIndex!);
    }

    // Newer code may be scanning for an index that this code lacks.
    private bool IsObsoleteScan(TypeChange entry)
        => entry.Scanned is { } change && (type.Changes.Contains(change) || StageOf(entry) != ChangeStage.Provisional);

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
        foreach (var change in UndeclaredChanges(ChangeStage.Provisional))
        {
            // A migration can complete any other index later, but it cannot undo a duplicate.
            var isBinding = change.AddsUniqueIndex || _stages[change] >= ChangeStage.Required;
            if (isBinding && change.AddedIndex is { } name && !IsRemoved(name))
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
