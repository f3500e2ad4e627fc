namespace AspireRedis.Coordination;

/// <summary>The checks and changes of one run of a transaction's function.</summary>
internal sealed class Commit
{
    /// <summary>Gets or sets the hash tag of all keys.</summary>
    public string Partition { get; set; } = HashTag.Default;

    public CommitKind Kind { get; init; }

    /// <summary>Gets the durability; null for the default.</summary>
    public Durability? Durability { get; init; }

    /// <summary>
    /// Gets or sets a value indicating whether Redis accepts the changes at its memory limit, as a cleanup needs.
    /// </summary>
    public bool MayExceedMemory { get; set; }

    /// <summary>Gets a value indicating whether this is the first run of the function.</summary>
    /// <remarks>The in-memory storage can reject such a commit, so that a test sees each function run twice.</remarks>
    public bool IsFirstRun => EarlierRuns == 0;

    public int EarlierRuns { get; init; }

    /// <summary>Gets or sets a value indicating whether the run has assumed a value instead of reading it.</summary>
    public bool HasAssumedReads { get; set; }

    /// <summary>Gets the version that each key must still have.</summary>
    public Dictionary<Address, string> Reads { get; } = [];

    /// <summary>Gets or sets the total size of the values in <see cref="Reads"/>.</summary>
    public long ReadBytes { get; set; }

    /// <summary>Gets the last write to each key.</summary>
    public Dictionary<Address, Change.Write> Writes { get; } = [];

    /// <summary>Gets all other changes, in order.</summary>
    public List<Change> Changes { get; } = [];

    /// <summary>Gets the partitions of the streams that the changes concern.</summary>
    public List<PartitionLayout> Layouts { get; } = [];

    /// <summary>Gets the names that the changes use.</summary>
    public List<NameUse> Names { get; } = [];

    /// <summary>Gets the lists of owners that grant the <see cref="Names"/>.</summary>
    public List<NameClaim> Claims { get; } = [];

    /// <summary>Gets the keys of the application's records that were read or written. Each of them has a lock.</summary>
    public HashSet<string> Records { get; } = [];

    /// <summary>Gets the leases that must still be held.</summary>
    public List<ILease> Leases { get; } = [];

    /// <summary>Gets the names of the locks that must have no holder and no waiter.</summary>
    public List<string> FreeLocks { get; } = [];

    /// <summary>Gets the keys that must have no time to live.</summary>
    public List<string> KeysWithoutExpiry { get; } = [];

    public bool HasChanges => Writes.Count + Changes.Count > 0 || Claims.Exists(static claim => claim.Write is not null);

    /// <summary>
    /// Gets or sets a value indicating whether the changes are the caller's actual work, and not a stored refusal or a repeatable write.
    /// </summary>
    public bool IsMainChange { get; set; }

    /// <summary>Gets a value indicating whether a full Redis accepts the commit: it may exceed the limit, or adds no data.</summary>
    public bool EvenIfFull => MayExceedMemory || (Changes.TrueForAll(AddsNoData) && Writes.Values.All(AddsNoData));

    private static bool AddsNoData(Change change) => change switch
    {
        { ReportsDeletion: true } => true,
        Change.Write write => write.Stored.Value is null,
        Change.Index index => index.Score is null,
        Change.Unschedule or Change.Expire or Change.Broadcast => true,
        Change.Append or Change.Move or Change.Schedule => false,
    };
}
