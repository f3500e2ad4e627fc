using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

// Reads indexes and histories outside of transactions.
internal sealed partial class RedisStore
{
    // Limits the work for one page if many records have just expired.
    private const int MaxListRounds = 50;

    private static readonly RedisTransactionOptions s_withoutReplicas = new() { Durability = Durability.Memory };

    private readonly ConcurrentDictionary<RecordType, bool> _typesWithMissingProperty = new();

    public async Task<Page<KeyValuePair<string, T>>> ListAsync<T>(
        string index,
        object? value = null,
        string? cursor = null,
        int count = 100,
        bool descending = false,
        int? partition = null,
        bool skipUnreadable = false,
        CancellationToken cancellationToken = default)
        where T : class
    {
        ThrowIfInsideFunction();
        OptionRange.Check(count, 1, MaxPage);
        var type = records.Of<T>();
        var declared = type.IndexOf(index, isUnique: false);
        var list = declared.GetListName(value, id: null, records.Json);
        var after = cursor is null ? null : IndexEntry.FromCursor(cursor);
        var tags = type.Layout.TagsOf(partition);
        if (type.IsProjection)
        {
            return await Projections.ReadAsync(type, tags, ReadPageAsync, cancellationToken).ConfigureAwait(false);
        }

        var catalogs = await ReadCatalogsAsync(type, tags, cancellationToken).ConfigureAwait(false);
        catalogs.ForEach(catalog => catalog.ThrowIfIncomplete(declared));
        var page = await ReadPageAsync().ConfigureAwait(false);
        if (catalogs.Exists(catalog => catalog.IsProvisional))
        {
            // Older code may have removed a record from the index while the page was being read.
            var current = await ReadCatalogsAsync(type, tags, cancellationToken).ConfigureAwait(false);
            if (current.Zip(catalogs).Any(pair => pair.First.Version != pair.Second.Version))
            {
                return await ListAsync<T>(index, value, cursor, count, descending, partition, skipUnreadable, cancellationToken)
                    .ConfigureAwait(false);
            }
        }

        return page;

        Task<Page<KeyValuePair<string, T>>> ReadPageAsync()
            => ReadIndexAsync<T>(type, index, list, tags, after, count, descending, skipUnreadable, cancellationToken);
    }

    private async Task<Page<KeyValuePair<string, T>>> ReadIndexAsync<T>(
        RecordType type,
        string index,
        string list,
        IReadOnlyList<string> tags,
        IndexEntry? after,
        int count,
        bool descending,
        bool skipUnreadable,
        CancellationToken cancellationToken)
    {
        var keys = tags.Select(tag => type.IndexKeyOf(list, tag)).ToList();
        List<KeyValuePair<string, T>> items = [];
        List<string> unreadable = [];
        var hasMore = true;
        for (var round = 0; round < MaxListRounds && hasMore && items.Count < count; round++)
        {
            var size = round == 0 ? count : Math.Max(count, 100);
            var pages = keys.Select(key => storage.ListAsync(key, after, size + 1, descending, cancellationToken));
            var parts = await Task.WhenAll(pages).ConfigureAwait(false);
            var found = parts.SelectMany(entries => entries).ToList();
            var ordered = descending ? found.OrderDescending(IndexEntry.Order) : found.Order(IndexEntry.Order);
            var entries = ordered.Take(size).ToList();
            var reads = entries.ConvertAll(entry => ReadRecordAsync(type, entry.Id, cancellationToken).Observed());

            var used = 0;
            while (used < entries.Count && items.Count < count)
            {
                after = entries[used];
                await AddAsync(after.Id, reads[used]).ConfigureAwait(false);
                used++;
            }

            hasMore = used < found.Count;
        }

        var next = hasMore ? after!.ToCursor() : null;
        return new(items, next) { UnreadableIds = unreadable };

        async Task AddAsync(string id, Task<StoredRecord?> read)
        {
            var key = type.KeyOf(id);
            try
            {
                // The entry may belong to a record that has expired, and another record may have its id by now.
                var record = await read.ConfigureAwait(false);
                if (Memberships.Of(record).Lists.Contains(list) && type.Read(key, record!) is T item)
                {
                    items.Add(KeyValuePair.Create(id, item));
                }
            }
            catch (InvalidDataException e) when (!skipUnreadable)
            {
                throw new InvalidDataException($"{e.Message} To list only the other records, pass 'skipUnreadable: true'.", e);
            }
            catch (InvalidDataException e)
            {
                logger.LogWarning(
                    e,
                    "A page of the index {Index} leaves out the unreadable record {Key}.",
                    index,
                    key);
                unreadable.Add(id);
            }
        }
    }

    public async IAsyncEnumerable<HistoryEntry> ReadHistoryAsync<T>(
        string id,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
        where T : class
    {
        var count = await CountEventsAsync<T>(id, cancellationToken).ConfigureAwait(false);
        var history = HistoryOf<T>(id, cancellationToken).ReadAsync(after: 0, count, isStrict: false);
        await foreach (var entry in history.ConfigureAwait(false))
        {
            yield return entry;
        }
    }

    public async Task<T?> GetAtVersionAsync<T>(string id, long version, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentOutOfRangeException.ThrowIfNegative(version);
        if (version > await CountEventsAsync<T>(id, cancellationToken).ConfigureAwait(false))
        {
            return null;
        }

        return (T?)await HistoryOf<T>(id, cancellationToken).FoldAsync(Replay.None, version).ConfigureAwait(false);
    }

    /// <summary>Warns once for each type if its class has a new property, but its histories are not replayed.</summary>
    public void WarnIfPropertyIsMissing(RecordType type, StoredRecord? stored)
    {
        if (stored is null || _typesWithMissingProperty.ContainsKey(type) || !type.LacksProperty(stored))
        {
            return;
        }

        if (_typesWithMissingProperty.TryAdd(type, true))
        {
            logger.LogWarning(
                "A stored state of the record {Record} lacks a property of its class, so that property has its default. "
                + "If earlier events determine its value, increase the record's Version, which replays the histories.",
                type.Name);
        }
    }

    /// <summary>Returns the catalog of each partition.</summary>
    public Task<List<TypeCatalog>> ReadCatalogsAsync(RecordType type, CancellationToken cancellationToken)
        => ReadCatalogsAsync(type, type.Layout.Tags, cancellationToken);

    private async Task<List<TypeCatalog>> ReadCatalogsAsync(RecordType type, IEnumerable<string> tags, CancellationToken cancellationToken)
    {
        await storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);

        var reads = tags.Select(tag => storage.ReadAsync(TypeCatalog.KeyOf(type, tag), cancellationToken));
        var values = await Task.WhenAll(reads).ConfigureAwait(false);
        return [.. values.Select(stored => new TypeCatalog(type, stored))];
    }

    private RecordHistory HistoryOf<T>(string id, CancellationToken cancellationToken)
        => new(records.Of<T>(), id, events, key => storage.ReadAsync(key, cancellationToken));

    private async Task<StoredRecord?> ReadRecordAsync(RecordType type, string id, CancellationToken cancellationToken)
    {
        var key = type.KeyOf(id);

        // Until the first record of a type is written, each read checks its partitions. Both share a round trip.
        var reading = storage.ReadAsync(key, cancellationToken).Observed();
        await storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);
        var stored = await reading.ConfigureAwait(false);
        var record = StoredRecord.Parse(key, stored.Value);
        if (!type.NeedsReplay(record))
        {
            WarnIfPropertyIsMissing(type, record);
            UnitOfWork.Current?.RememberRead(storage, key, stored);
            return record;
        }

        // Outside a transaction, a record that is deleted during the replay would seem to have lost events.
        return await RunAsync(tx => tx.Records.ReadStateAsync(type, id), s_withoutReplicas, cancellationToken)
            .ConfigureAwait(false);
    }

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
