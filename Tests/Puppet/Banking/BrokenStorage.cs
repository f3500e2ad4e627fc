using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.Banking;

/// <summary>Specifies a deliberate defect of the storage, which the checker must detect.</summary>
public enum StorageDefect
{
    None,

    /// <summary>Each write increments the version of its record instead of choosing a random one.</summary>
    CounterVersions,

    /// <summary>A commit does not check whether the records have changed since it read them.</summary>
    UncheckedReads,
}

/// <summary>Adds a defect to the real storage.</summary>
internal sealed class BrokenStorage(IStorage real, StorageDefect defect) : IStorage
{
    public Task<CommitOutcome> CommitAsync(Commit commit)
    {
        if (defect == StorageDefect.UncheckedReads)
        {
            commit.Reads.Clear();
        }
        if (defect == StorageDefect.CounterVersions)
        {
            // The bank reads each record before it writes it, so the commit knows the previous version.
            foreach (var (key, write) in commit.Writes.Where(write => commit.Records.Contains(write.Value.Key)).ToList())
            {
                var next = long.Parse($"0{commit.Reads[key]}", CultureInfo.InvariantCulture) + 1;
                commit.Writes[key] = write with { Stored = write.Stored with { Version = $"{next:D16}" } };
            }
        }
        return real.CommitAsync(commit);
    }

    public Task<StoredValue> ReadAsync(Address address, CancellationToken cancellationToken) => real.ReadAsync(address, cancellationToken);

    public Task<StoredValue?> TryReadAsync(string key, int maxBytes, CancellationToken cancellationToken)
        => real.TryReadAsync(key, maxBytes, cancellationToken);

    public Task<StoredValue[]> ReadFieldsAsync(string key, FieldRequest request, CancellationToken cancellationToken)
        => real.ReadFieldsAsync(key, request, cancellationToken);

    public Task<long> CountFieldsAsync(string key, CancellationToken cancellationToken) => real.CountFieldsAsync(key, cancellationToken);

    public Task<long> CountAsync(string key, ScoreRange range, IReadOnlySet<string> exceptIds, CancellationToken cancellationToken)
        => real.CountAsync(key, range, exceptIds, cancellationToken);

    public Task<DateTimeOffset> ReadTimeAsync(string key, CancellationToken token) => real.ReadTimeAsync(key, token);

    public Task<bool> HasAnyAsync(IEnumerable<MarkKey> marks, CancellationToken cancellationToken)
        => real.HasAnyAsync(marks, cancellationToken);

    public Task<TimeSpan?> TimeToLiveAsync(string key) => real.TimeToLiveAsync(key);

    public Task<IndexEntry[]> ListAsync(string key, ScoreRange range, IndexEntry? after, int count, bool descending,
        CancellationToken token)
        => real.ListAsync(key, range, after, count, descending, token);

    public Task<Page<string>> ScanAsync(PartitionLayout layout, string? cursor, int count, CancellationToken cancellationToken)
        => real.ScanAsync(layout, cursor, count, cancellationToken);

    public Task<string> IdentifyServersAsync(PartitionLayout layout, CancellationToken cancellationToken)
        => real.IdentifyServersAsync(layout, cancellationToken);

    public ValueTask EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken)
        => real.EnsureAsync(layout, store, cancellationToken);

    public ValueTask<Durability> DefaultDurabilityAsync(CancellationToken cancellationToken)
        => real.DefaultDurabilityAsync(cancellationToken);

    public string? KeyOf(ILease lease) => real.KeyOf(lease);

    public bool IsOwnOutage(Exception failure) => real.IsOwnOutage(failure);
}
