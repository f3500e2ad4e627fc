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

    public RecordQuery<T> Query<T, TValue>(RecordIndex<T, TValue> index, TValue value)
        where T : class
        => new(TermsOf(index, value));

    public RecordQuery<T, TKey> Query<T, TValue, TKey>(RecordIndex<T, TValue, TKey> index, TValue value)
        where T : class
        where TKey : struct, IComparable
        => new(TermsOf(index, value));

    public RecordQuery<T> Query<T>(OrderedIndex<T> index)
        where T : class
        => new(TermsOf(index, value: null));

    public RecordQuery<T, TKey> Query<T, TKey>(OrderedIndex<T, TKey> index)
        where T : class
        where TKey : struct, IComparable
        => new(TermsOf(index, value: null));

    public async Task<Page<KeyValuePair<string, T>>> ListAsync<T>(
        QueryTerms terms,
        int count,
        string? cursor,
        CancellationToken cancellationToken)
        where T : class
    {
        ThrowIfInsideFunction();
        OptionRange.Check(count, 1, MaxPage);
        var after = cursor is null ? null : IndexEntry.FromCursor(cursor);
        return await new IndexQuery(terms, _logger, cancellationToken).ListAsync<T>(count, after).ConfigureAwait(false);
    }

    public async Task<long> CountAsync(QueryTerms terms, CancellationToken cancellationToken)
    {
        ThrowIfInsideFunction();
        return await new IndexQuery(terms, _logger, cancellationToken).CountAsync().ConfigureAwait(false);
    }

    public async IAsyncEnumerable<HistoryEntry> ReadHistoryAsync<T>(
        RecordId id,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
        where T : class
    {
        var count = await CountEventsAsync<T>(id.Text, cancellationToken).ConfigureAwait(false);
        var history = HistoryOf<T>(id.Text, cancellationToken).ReadAsync(count);
        await foreach (var entry in history.ConfigureAwait(false))
        {
            yield return entry;
        }
    }

    public async Task<T?> GetAtVersionAsync<T>(RecordId id, long version, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentOutOfRangeException.ThrowIfNegative(version);
        ThrowIfInsideFunction();
        var history = HistoryOf<T>(id.Text, cancellationToken);
        var type = Records.Of<T>();
        await Storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);
        try
        {
            return (T?)await history.GetAtVersionAsync(version, ReadStoredAsync).ConfigureAwait(false);
        }
        catch (InvalidDataException)
        {
            // Counting the events first would double the round trips of most replays.
            if (version > await CountEventsAsync<T>(id.Text, cancellationToken).ConfigureAwait(false))
            {
                return null;
            }

            throw;
        }

        Task<StoredRecord?> ReadStoredAsync()
            => RunAsync(tx => tx.Records.ReadAsync(type, id.Text).AsTask(), s_withoutReplicas, cancellationToken);
    }

    /// <summary>Warns once for each type that its class has a new property, but no migration stores the replayed states.</summary>
    public void WarnOfMissingProperty(RecordType type)
    {
        if (_typesWithMissingProperty.TryAdd(type, true))
        {
            _logger.LogWarning(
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
        await Storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);

        var reads = tags.Select(tag => Storage.ReadAsync(TypeCatalog.KeyOf(type, tag), cancellationToken));
        var values = await Task.WhenAll(reads).ConfigureAwait(false);
        return [.. values.Select(stored => new TypeCatalog(type, stored))];
    }

    /// <summary>Returns a record outside of a transaction; null if it does not exist.</summary>
    public Task<StoredRecord?> ReadRecordAsync(RecordType type, string id, CancellationToken cancellationToken)
    {
        var key = type.KeyOf(id);
        return CompleteReadAsync(type, new RecordRead(id, key, Storage.ReadAsync(key, cancellationToken)), cancellationToken);
    }

    /// <summary>Returns the record of a read that has begun, after replaying its history if necessary; null if it does not exist.</summary>
    public async Task<StoredRecord?> CompleteReadAsync(RecordType type, RecordRead read, CancellationToken cancellationToken)
    {
        var (id, key, reading) = read;

        // Until the first record of a type is written, each read checks its partitions. Both share a round trip.
        try
        {
            await Storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            _ = reading.Observed();
            throw;
        }

        var stored = await reading.ConfigureAwait(false);
        var record = StoredRecord.Parse(key, stored.Value);
        if (!type.NeedsReplay(record))
        {
            UnitOfWork.Current?.RememberRead(Storage, key, stored);
            return record;
        }

        // Outside a transaction, a record that is deleted during the replay would seem to have lost events.
        return await ReadInTransactionAsync(type, id, cancellationToken).ConfigureAwait(false);
    }

    private Task<StoredRecord?> ReadInTransactionAsync(RecordType type, string id, CancellationToken cancellationToken)
        => RunAsync(tx => tx.Records.ReadStateAsync(type, id), s_withoutReplicas, cancellationToken);

    private QueryTerms TermsOf<T>(RecordIndex<T> index, object? value)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(index);
        var type = Records.Of<T>();
        var declared = type.IndexOf(index.Declaration);
        return new QueryTerms(this, type, declared, declared.GetListName(value, id: null, Records.Json));
    }

    private RecordHistory HistoryOf<T>(string id, CancellationToken cancellationToken)
        => new(Records.Of<T>(), id, Events, (key, versions) => Storage.ReadFieldsAsync(key, versions, cancellationToken));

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
