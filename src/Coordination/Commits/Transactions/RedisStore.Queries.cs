using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

// Reads indexes and histories outside of transactions.
internal sealed partial class RedisStore
{
    private static readonly RedisTransactionOptions s_withoutReplicas = new() { Durability = Durability.Memory };

    private readonly ConcurrentDictionary<RecordType, bool> _typesWithMissingProperty = new();

    /// <summary>Gets the sort key of one record of each index, which shows the kind of bounds that the index takes.</summary>
    public ConcurrentDictionary<(RecordType Type, string Index), object> SortKeySamples { get; } = new();

    public async Task<Page<KeyValuePair<string, T>>> ListAsync<T>(
        string index,
        object? value = null,
        string? cursor = null,
        int count = 100,
        bool descending = false,
        int? partition = null,
        bool skipUnreadable = false,
        object? from = null,
        object? before = null,
        CancellationToken cancellationToken = default)
        where T : class
    {
        ThrowIfInsideFunction();
        OptionRange.Check(count, 1, MaxPage);
        var query = new IndexQuery(this, records.Of<T>(), index, value, partition, logger, cancellationToken);
        var page = new PageRequest(cursor is null ? null : IndexEntry.FromCursor(cursor), count, descending, skipUnreadable);
        return await query.ListAsync<T>(from, before, page).ConfigureAwait(false);
    }

    public async Task<long> CountAsync<T>(
        string index,
        object? value = null,
        object? from = null,
        object? before = null,
        int? partition = null,
        CancellationToken cancellationToken = default)
        where T : class
    {
        ThrowIfInsideFunction();
        var type = records.Of<T>();
        if (type.Schema.Json.Type != typeof(T))
        {
            throw new ArgumentException(
                $"An index does not know the classes of its records, so it cannot count only each {typeof(T).Name}. "
                + $"Count {type.Schema.Json.Type.Name}, in an index that leaves the other classes out.");
        }

        var query = new IndexQuery(this, type, index, value, partition, logger, cancellationToken);
        return await query.CountAsync(from, before).ConfigureAwait(false);
    }

    public async IAsyncEnumerable<HistoryEntry> ReadHistoryAsync<T>(
        string id,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
        where T : class
    {
        var count = await CountEventsAsync<T>(id, cancellationToken).ConfigureAwait(false);
        var history = HistoryOf<T>(id, cancellationToken).ReadAsync(count);
        await foreach (var entry in history.ConfigureAwait(false))
        {
            yield return entry;
        }
    }

    public async Task<T?> GetAtVersionAsync<T>(string id, long version, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentOutOfRangeException.ThrowIfNegative(version);
        ThrowIfInsideFunction();
        var history = HistoryOf<T>(id, cancellationToken);
        await storage.EnsureAsync(records.Of<T>().Layout, store: false, cancellationToken).ConfigureAwait(false);
        try
        {
            return (T?)await history.FoldAsync(Replay.None, version).ConfigureAwait(false);
        }
        catch (InvalidDataException)
        {
            // Counting the events first would double the round trips of most replays.
            if (version > await CountEventsAsync<T>(id, cancellationToken).ConfigureAwait(false))
            {
                return null;
            }

            throw;
        }
    }

    /// <summary>Warns once for each type that its class has a new property, but no migration stores the replayed states.</summary>
    public void WarnOfMissingProperty(RecordType type)
    {
        if (_typesWithMissingProperty.TryAdd(type, true))
        {
            logger.LogWarning(
                "A stored state of the record {Record} lacks a property of its class, so each read replays its history until the next "
                + "append. To replay each history only once, increase the record's Version.",
                type.Name);
        }
    }

    /// <summary>Returns the catalog of each partition.</summary>
    public Task<List<TypeCatalog>> ReadCatalogsAsync(RecordType type, CancellationToken cancellationToken)
        => ReadCatalogsAsync(type, type.Layout.Tags, cancellationToken);

    public async Task<List<TypeCatalog>> ReadCatalogsAsync(RecordType type, IEnumerable<string> tags, CancellationToken cancellationToken)
    {
        await storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);

        var reads = tags.Select(tag => storage.ReadAsync(TypeCatalog.KeyOf(type, tag), cancellationToken));
        var values = await Task.WhenAll(reads).ConfigureAwait(false);
        return [.. values.Select(stored => new TypeCatalog(type, stored))];
    }

    /// <summary>Returns a record outside of a transaction; null if it does not exist.</summary>
    public Task<StoredRecord?> ReadRecordAsync(RecordType type, string id, CancellationToken cancellationToken)
    {
        var key = type.KeyOf(id);
        var reading = storage.ReadAsync(key, cancellationToken).Observed();
        return CompleteReadAsync(type, new RecordRead(id, key, reading), cancellationToken);
    }

    /// <summary>Returns the record of a read that has begun, after replaying its history if necessary; null if it does not exist.</summary>
    public async Task<StoredRecord?> CompleteReadAsync(RecordType type, RecordRead read, CancellationToken cancellationToken)
    {
        var (id, key, reading) = read;

        // Until the first record of a type is written, each read checks its partitions. Both share a round trip.
        await storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);
        var stored = await reading.ConfigureAwait(false);
        var record = StoredRecord.Parse(key, stored.Value);
        if (!type.NeedsReplay(record))
        {
            UnitOfWork.Current?.RememberRead(storage, key, stored);
            return record;
        }

        // Outside a transaction, a record that is deleted during the replay would seem to have lost events.
        return await RunAsync(tx => tx.Records.ReadStateAsync(type, id), s_withoutReplicas, cancellationToken)
            .ConfigureAwait(false);
    }

    private RecordHistory HistoryOf<T>(string id, CancellationToken cancellationToken)
        => new(records.Of<T>(), id, events, (key, versions) => storage.ReadFieldsAsync(key, versions, cancellationToken));

    private Task<long> CountEventsAsync<T>(string id, CancellationToken cancellationToken)
        where T : class
    {
        ThrowIfInsideFunction();
        return TransactAsync(tx => tx.GetVersionAsync<T>(id), s_withoutReplicas, cancellationToken);
    }

    private static void ThrowIfInsideFunction()
    {
        if (KeyTransaction.IsInsideFunction)
        {
            throw new InvalidOperationException(
                "A transaction would not notice a change of this data. Read it before the transaction, or read a record "
                + "with the transaction's own GetAsync. To enforce a limit, keep the count in a record; see docs/guides/records.md.");
        }
    }
}
