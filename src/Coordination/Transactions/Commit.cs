namespace AspireRedis.Coordination;

/// <summary>
/// The reads and changes of transactions that commit together. They run one after another, and each sees the writes of the earlier ones.
/// </summary>
/// <param name="storage">The storage to read from.</param>
/// <param name="durability">The durability; null for the default.</param>
internal sealed class Commit(IStorage storage, Durability? durability)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Task<StoredValue>> _fetched = new(StringComparer.Ordinal);

    public Durability? Durability => durability;

    /// <summary>Gets the hash tag of all keys.</summary>
    public string Partition { get; private set; } = HashTag.Default;

    /// <summary>Gets the version that each key must still have.</summary>
    public Dictionary<string, string> Reads { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets the last write to each key.</summary>
    public Dictionary<string, Change.Write> Writes { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets all other changes, in order.</summary>
    public List<Change> Changes { get; } = [];

    /// <summary>Gets the keys of the application's records that were read or written. Each of them has a lock.</summary>
    public HashSet<string> Records { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets the leases that must still be held.</summary>
    public HashSet<ILease> Leases { get; } = [];

    /// <summary>Gets or sets a value indicating whether an event handler has made one of the transactions.</summary>
    public bool IsOfHandler { get; set; }

    /// <summary>Gets or sets a value indicating whether this commit contains the first attempt of a transaction.</summary>
    /// <remarks>The in-memory storage can reject such a commit, so that a test sees each function run twice.</remarks>
    public bool HasFirstRun { get; set; }

    public bool HasChanges => Writes.Count + Changes.Count > 0;

    /// <summary>Gets the written records whose locks must be free, because this commit does not hold them.</summary>
    public IEnumerable<string> UnlockedWrites
        => Writes.Keys.Where(key => Records.Contains(key) && !Leases.Any(lease => lease.Resource == RecordType.LockOf(key)));

    /// <summary>Returns a key as the transactions so far have left it. Asks the storage only once. Safe for concurrent use.</summary>
    public Task<StoredValue> FetchAsync(string key)
    {
        lock (_lock)
        {
            if (!_fetched.TryGetValue(key, out var fetched))
            {
                _fetched[key] = fetched = storage.ReadAsync(key, CancellationToken.None);
            }
            return fetched;
        }
    }

    /// <summary>Adds a transaction whose function has returned.</summary>
    public void Add(Transaction transaction)
    {
        Partition = transaction.Partition ?? Partition;
        foreach (var (key, version) in transaction.Reads)
        {
            // A value that an earlier transaction of this commit has written needs no check.
            if (!Writes.ContainsKey(key))
            {
                Reads[key] = version;
            }
        }
        foreach (var (key, write) in transaction.Writes)
        {
            Writes[key] = write;
            lock (_lock)
            {
                _fetched[key] = Task.FromResult(write.Stored);
            }
        }
        Changes.AddRange(transaction.Changes);
        Records.UnionWith(transaction.Records);
        Leases.UnionWith(transaction.Leases);
    }
}
