using System.Text;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Stores each record as a Redis string: its version, a space, and a <see cref="StoredRecord"/>.</summary>
internal sealed class RedisStorage(RedisDeployment deployment, DurableWriter writer, DefaultDurability defaults)
    : IStorage
{
    private const int HeaderLength = StoredValue.VersionLength + 1;

    private static readonly RedisScript s_listScript = RedisScript
        .Load<RedisStorage>("list-index", repeatable: true)
        .ForAnyRegion();

    private static readonly RedisScript s_countScript = RedisScript
        .Load<RedisStorage>("count-index", repeatable: true)
        .ForAnyRegion();

    private static readonly RedisScript s_fieldsScript = RedisScript
        .Load<RedisStorage>("read-fields", repeatable: true)
        .ForAnyRegion();

    private readonly CommitSender _commits = new(deployment, writer, defaults);

    public Task<StoredValue> ReadAsync(Address address, CancellationToken cancellationToken) => address switch
    {
        string key => ReadAsync(key, fieldName: null, cancellationToken),
        HashField field => ReadAsync(field.Key, field.Name, cancellationToken),
        MarkKey mark => ReadMarkAsync(mark, cancellationToken),
    };

    public async Task<StoredValue?> TryReadAsync(string key, int maxBytes, CancellationToken cancellationToken)
    {
        // The range includes its end, so a longer value shows one byte more.
        var maxLength = HeaderLength + maxBytes;
        byte[]? text = await QueryAsync(key, GetRangeAsync, cancellationToken).ConfigureAwait(false);
        if (text is null or [])
        {
            return StoredValue.Missing;
        }

        return text.Length <= maxLength && HasHeader(text) ? Parse(key, text) : null;

        Task<RedisValue> GetRangeAsync(IDatabase database) => database.StringGetRangeAsync(key, 0, maxLength, CommandFlags.DemandMaster);
    }

    public async Task<StoredValue[]> ReadFieldsAsync(string key, FieldRequest request, CancellationToken cancellationToken)
    {
        RedisValue[] arguments = [request.MaxBytes, request.MinValues, request.Stamps.Count, .. request.Stamps, .. request.Numbers];
        var reply = await deployment.EvaluateAsync(s_fieldsScript, [key], arguments, cancellationToken)
            .AsReadAsync()
            .ConfigureAwait(false);
        return Array.ConvertAll((RedisValue[])reply!, text => Parse(key, text));
    }

    public Task<long> CountFieldsAsync(string key, CancellationToken cancellationToken)
        => QueryAsync(key, database => database.HashLengthAsync(key, CommandFlags.DemandMaster), cancellationToken);

    public async Task<bool> HasAnyAsync(IEnumerable<MarkKey> marks, CancellationToken cancellationToken)
    {
        var families = marks.GroupBy(mark => mark.Family).Select(family => HasAnyOfFamilyAsync([.. family]));
        var found = await Task.WhenAll(families).ConfigureAwait(false);
        return found.Contains(true);

        async Task<bool> HasAnyOfFamilyAsync(MarkKey[] family)
        {
            var keys = Array.ConvertAll(family, mark => (RedisKey)mark.Key);
            var counting = QueryAsync(
                family[0].Key, database => database.KeyExistsAsync(keys, CommandFlags.DemandMaster), cancellationToken);
            return await counting.ConfigureAwait(false) > 0 || await IsAnyArchivedAsync(family, cancellationToken).ConfigureAwait(false);
        }
    }

    public async Task<long> CountAsync(string key, ScoreRange range, IReadOnlySet<string> exceptIds, CancellationToken cancellationToken)
    {
        RedisValue[] arguments = [range.From, range.Before, .. exceptIds];
        return (long)await deployment.EvaluateAsync(s_countScript, [key], arguments, cancellationToken).AsReadAsync().ConfigureAwait(false);
    }

    public Task<TimeSpan?> TimeToLiveAsync(string key)
        => QueryAsync(key, database => database.KeyTimeToLiveAsync(key, CommandFlags.DemandMaster));

    public Task<DateTimeOffset> ReadTimeAsync(string key, CancellationToken cancellationToken)
        => QueryAsync(key, ServerClock.ReadAsync, cancellationToken);

    public async Task<CommitOutcome> CommitAsync(Commit commit)
    {
        if (await NeedsNoCheckAsync(commit).ConfigureAwait(false))
        {
            return CommitOutcome.Applied;
        }

        var call = new CommitCall(commit, commit.Leases.ConvertAll(QueuedLeaseOf));
        await deployment.Admission.WaitAsync(writer.RetryTimeout, CancellationToken.None).ConfigureAwait(false);
        return call.OutcomeOf(await _commits.SendAsync(call).ConfigureAwait(false));
    }

    public async Task<IndexEntry[]> ListAsync(
        string key,
        ScoreRange range,
        IndexEntry? after,
        int count,
        bool descending,
        CancellationToken cancellationToken)
    {
        RedisValue[] cursor = after is null ? [] : [after.Score, after.Id];
        RedisValue[] arguments = [count, descending, range.From, range.Before, .. cursor];
        var reply = await deployment.EvaluateAsync(s_listScript, [key], arguments, cancellationToken)
            .AsReadAsync()
            .ConfigureAwait(false);

        var idsAndScores = (RedisValue[])reply!;
        return [.. idsAndScores.Chunk(2).Select(entry => new IndexEntry((double)entry[1], entry[0]!))];
    }

    public Task<Page<string>> ScanAsync(PartitionLayout layout, string? cursor, int count, CancellationToken cancellationToken)
        => new KeyScan(deployment, layout).ReadPageAsync(cursor, count, cancellationToken).AsReadAsync();

    public Task<string> IdentifyServersAsync(PartitionLayout layout, CancellationToken cancellationToken)
        => new KeyScan(deployment, layout).IdentifyServersAsync(cancellationToken).AsReadAsync();

    public ValueTask EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken)
        => layout.EnsureAsync(deployment, store, cancellationToken);

    public ValueTask<Durability> DefaultDurabilityAsync(CancellationToken cancellationToken)
        => defaults.ForAsync(HashTag.Default, cancellationToken);

    public string? KeyOf(ILease lease) => QueuedLease.Of(lease, deployment)?.Key;

    public bool AreInOneShard(string key, string otherKey) => deployment.PrimaryOf(key) == deployment.PrimaryOf(otherKey);

    public bool IsDisconnected(string key)
        => deployment.PrimaryOf(key).Source is ClusterShard { Route.Connection.IsConnected: false };

    public bool IsOwnOutage(Exception failure) => RedisFailure.IsOutageOf(failure, deployment.HasPrimary);

    private static StoredValue Parse(string key, byte[]? text)
    {
        if (text is null)
        {
            return StoredValue.Missing;
        }

        if (!HasHeader(text))
        {
            throw new InvalidDataException(
                $"The key '{key}' does not contain a record of this library. Rename or delete it with redis-cli.");
        }

        var version = Encoding.ASCII.GetString(text, 0, StoredValue.VersionLength);
        return new StoredValue(version, text.AsMemory(HeaderLength));
    }

    private static bool HasHeader(byte[] text)
        => text.Length >= HeaderLength
            && text[StoredValue.VersionLength] == ' '
            && Ascii.IsValid(text.AsSpan(0, HeaderLength));

    private QueuedLease QueuedLeaseOf(ILease lease) => QueuedLease.Of(lease, deployment)!;

    private async Task<StoredValue> ReadAsync(string key, string? fieldName, CancellationToken cancellationToken)
    {
        try
        {
            var reading = deployment.PrimaryOf(key).RunCommandAsync(key, GetAsync, repeatable: true, cancellationToken);
            return Parse(key, await reading.ConfigureAwait(false));
        }
        catch (RedisOutcomeUnknownException e)
        {
            throw e.AsRead();
        }

        Task<RedisValue> GetAsync(IDatabase database) => fieldName is null
            ? database.StringGetAsync(key, CommandFlags.DemandMaster)
            : database.HashGetAsync(key, fieldName, CommandFlags.DemandMaster);
    }

    private async Task<StoredValue> ReadMarkAsync(MarkKey mark, CancellationToken cancellationToken)
    {
        var stored = await ReadAsync(mark.Key, cancellationToken).ConfigureAwait(false);
        if (stored.Value is not null)
        {
            return stored;
        }

        var isArchived = await IsAnyArchivedAsync([mark], cancellationToken).ConfigureAwait(false);
        return isArchived ? MarkKey.Archived : StoredValue.Missing;
    }

    /// <remarks>Read the keys of the marks first. A mark moves only from its key into a set, so that order always finds it.</remarks>
    private async Task<bool> IsAnyArchivedAsync(MarkKey[] family, CancellationToken cancellationToken)
    {
        var hashes = Array.ConvertAll(family, mark => (RedisValue)mark.Hash);
        var found = await Task.WhenAll(family[0].Archives.Select(FindInAsync)).ConfigureAwait(false);
        return Array.Exists(found, inArchive => inArchive.Contains(true));

        Task<bool[]> FindInAsync(string archive)
            => QueryAsync(archive, database => database.SetContainsAsync(archive, hashes, CommandFlags.DemandMaster), cancellationToken);
    }

    private Task<T> QueryAsync<T>(string key, Func<IDatabase, Task<T>> command, CancellationToken cancellationToken = default)
        => deployment.RunAsync(key, command, repeatable: true, cancellationToken).AsReadAsync();

    private async ValueTask<bool> NeedsNoCheckAsync(Commit commit)
    {
        var hasLocks = commit.Leases.Count + commit.FreeLocks.Count > 0;
        if (commit.HasChanges || hasLocks || commit.Reads.Count > 1 || commit.HasAssumedReads || commit.Claims.Count > 0)
        {
            return false;
        }

        if (commit.Reads.Count == 0)
        {
            return true;
        }

        // A single read is consistent by itself, but the replicas may not have its value yet.
        var durability = commit.Durability
            ?? await defaults.ForAsync(commit.Partition, CancellationToken.None).ConfigureAwait(false);
        return durability == Durability.Memory;
    }
}
