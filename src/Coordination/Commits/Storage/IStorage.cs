using System.Collections.ObjectModel;

namespace AspireRedis.Coordination;

/// <summary>The place where transactions read and commit. Implementations are safe for concurrent use.</summary>
internal interface IStorage
{
    /// <summary>Returns the current value and version at an address.</summary>
    Task<StoredValue> ReadAsync(Address address, CancellationToken cancellationToken);

    /// <summary>Returns the value and version of a key; null if the value is too large, or another program has written it.</summary>
    Task<StoredValue?> TryReadAsync(string key, int maxBytes, CancellationToken cancellationToken);

    /// <summary>Returns the first of these fields of a hash that fit into one read, and at least one, as they were at one moment.</summary>
    Task<StoredValue[]> ReadFieldsAsync(string key, List<long> numbers, CancellationToken cancellationToken)
        => ReadFieldsAsync(key, new FieldRequest(numbers), cancellationToken);

    /// <summary>Returns fields of a hash, as they were at one moment.</summary>
    Task<StoredValue[]> ReadFieldsAsync(string key, FieldRequest request, CancellationToken cancellationToken);

    /// <summary>Returns the number of fields in a hash.</summary>
    Task<long> CountFieldsAsync(string key, CancellationToken cancellationToken);

    /// <summary>Returns true if at least one of the marks exists.</summary>
    Task<bool> HasAnyAsync(IEnumerable<MarkKey> marks, CancellationToken cancellationToken);

    /// <summary>Returns the time until a key expires; null if it never does, or does not exist.</summary>
    Task<TimeSpan?> TimeToLiveAsync(string key);

    /// <summary>Returns the time on the clock of the server that has a key.</summary>
    Task<DateTimeOffset> ReadTimeAsync(string key, CancellationToken cancellationToken);

    /// <summary>Counts the entries of one partition's index in a range, without those of some ids.</summary>
    Task<long> CountAsync(string key, ScoreRange range, IReadOnlySet<string> exceptIds, CancellationToken cancellationToken);

    /// <summary>Counts the entries of one partition's index up to and including a score.</summary>
    Task<long> CountAsync(string key, double maxScore, CancellationToken cancellationToken)
        => CountAsync(key, ScoreRange.UpTo(maxScore), ReadOnlySet<string>.Empty, cancellationToken);

    /// <summary>Applies all changes of a commit if its checks succeed. Otherwise, applies none.</summary>
    /// <remarks>Commits under one lease should be applied in the order of these calls. Otherwise, they have needless conflicts.</remarks>
    Task<CommitOutcome> CommitAsync(Commit commit);

    /// <summary>Returns the entries of one partition's index that are in a range, and follow <paramref name="after"/>.</summary>
    Task<IndexEntry[]> ListAsync(
        string key,
        ScoreRange range,
        IndexEntry? after,
        int count,
        bool descending,
        CancellationToken cancellationToken);

    /// <summary>Returns the entries of one partition's index that follow <paramref name="after"/>.</summary>
    Task<IndexEntry[]> ListAsync(string key, IndexEntry? after, int count, bool descending, CancellationToken cancellationToken)
        => ListAsync(key, ScoreRange.All, after, count, descending, cancellationToken);

    /// <summary>Examines about <paramref name="count"/> keys, and returns those that may be records of a type.</summary>
    /// <remarks>
    /// A key can appear on several pages. The pages contain all records only if <see cref="IdentifyServersAsync"/> returns the same text
    /// before and after.
    /// </remarks>
    Task<Page<string>> ScanAsync(PartitionLayout layout, string? cursor, int count, CancellationToken cancellationToken);

    /// <summary>Returns a text that changes when a primary with records of a type restarts, fails over, or moves slots.</summary>
    /// <exception cref="InvalidOperationException">A slot is moving.</exception>
    Task<string> IdentifyServersAsync(PartitionLayout layout, CancellationToken cancellationToken);

    /// <inheritdoc cref="PartitionLayout.EnsureAsync"/>
    ValueTask EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="IRedisStore.GetDefaultDurabilityAsync"/>
    ValueTask<Durability> DefaultDurabilityAsync(CancellationToken cancellationToken);

    /// <summary>Returns the key of a lease that a commit can check; null for any other lease.</summary>
    string? KeyOf(ILease lease);

    /// <summary>Returns true if one primary has both keys, so that an outage affects both.</summary>
    bool AreInOneShard(string key, string otherKey) => true;

    /// <summary>Returns true if the shard of a key is in a cluster, and this instance currently cannot connect to it.</summary>
    bool IsDisconnected(string key) => false;

    /// <summary>Returns true if an outage of this storage has caused an exception. Another Redis does not count.</summary>
    bool IsOwnOutage(Exception failure);
}
