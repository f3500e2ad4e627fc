using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>One call that lists or counts the records with one value of an index.</summary>
internal sealed class IndexQuery
{
    // Limits the work for one page if many records have just expired.
    private const int MaxListRounds = 50;
    private const int MaxPageBytes = 16 * 1024 * 1024;
    private const int NotesPerRead = 1000;

    // Each record of a batch may have to replay its history.
    private const int RecordsPerBatch = 50;

    private readonly RedisStore _store;
    private readonly RecordType _type;
    private readonly RecordIndex _index;
    private readonly string _list;
    private readonly IReadOnlyList<string> _tags;
    private readonly RecordBatches _batches;
    private readonly ILogger _logger;
    private readonly CancellationToken _cancellationToken;

    /// <exception cref="ArgumentException">The index is not declared, or the value or the partition is invalid.</exception>
    public IndexQuery(
        RedisStore store,
        RecordType type,
        string index,
        object? value,
        int? partition,
        ILogger logger,
        CancellationToken cancellationToken)
    {
        _store = store;
        _type = type;
        _index = type.IndexOf(index, isUnique: false);
        _list = _index.GetListName(value, id: null, store.Records.Json);
        _tags = type.Layout.TagsOf(partition);
        _batches = new RecordBatches(store.Storage, type, cancellationToken);
        _logger = logger;
        _cancellationToken = cancellationToken;
    }

    public Task<Page<KeyValuePair<string, T>>> ListAsync<T>(object? from, object? before, PageRequest page)
        where T : class
        => RunAsync(new SortBounds(_index, from, before), range => ReadPageAsync<T>(range, page));

    public Task<long> CountAsync(object? from, object? before)
    {
        return RunAsync(new SortBounds(_index, from, before), CountAllAsync);

        async Task<long> CountAllAsync(ScoreRange range)
        {
            var counts = await Task.WhenAll(_tags.Select(tag => CountInPartitionAsync(tag, range))).ConfigureAwait(false);
            return counts.Sum();
        }
    }

    /// <summary>Returns the result of a read during which the index was complete.</summary>
    private async Task<T> RunAsync<T>(SortBounds bounds, Func<ScoreRange, Task<T>> readAsync)
    {
        if (_type.IsProjection)
        {
            return await _store.Projections.ReadAsync(_type, _tags, ReadRangeAsync, _cancellationToken).ConfigureAwait(false);
        }

        var catalogs = await _store.ReadCatalogsAsync(_type, _tags, _cancellationToken).ConfigureAwait(false);
        while (true)
        {
            catalogs.ForEach(catalog => catalog.ThrowIfIncomplete(_index));
            var result = await ReadRangeAsync().ConfigureAwait(false);
            if (!catalogs.Exists(catalog => catalog.IsProvisional))
            {
                return result;
            }

            // Older code may have removed a record from the index during the read.
            var earlier = catalogs.ConvertAll(catalog => catalog.Version);
            catalogs = await _store.ReadCatalogsAsync(_type, _tags, _cancellationToken).ConfigureAwait(false);
            if (catalogs.Select(catalog => catalog.Version).SequenceEqual(earlier))
            {
                return result;
            }
        }

        async Task<T> ReadRangeAsync()
        {
            var key = bounds.IsEmpty ? null : await FindSortKeyAsync().ConfigureAwait(false);
            return await readAsync(bounds.ToRange(key)).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the sort key of any record, because the declaration does not show its type; null if the list is empty.</summary>
    private async Task<object?> FindSortKeyAsync()
    {
        if (_store.SortKeySamples.TryGetValue((_type, _index.Name), out var known))
        {
            return known;
        }

        var first = new PageRequest(After: null, Count: 1, Descending: false, SkipsUnreadable: true);
        var page = await ReadPageAsync<object>(ScoreRange.All, first).ConfigureAwait(false);
        if (page.Items is not [var item] || _index.OrderOf!(item.Value) is not { } key)
        {
            return null;
        }

        return _store.SortKeySamples.GetOrAdd((_type, _index.Name), key);
    }

    private async Task<Page<KeyValuePair<string, T>>> ReadPageAsync<T>(ScoreRange range, PageRequest page)
        where T : class
    {
        var (after, count, descending, skipsUnreadable) = page;
        var keys = _tags.Select(tag => _type.IndexKeyOf(_list, tag)).ToList();
        List<KeyValuePair<string, T>> items = [];
        List<string> unreadable = [];
        long bytes = 0;
        var hasMore = true;
        for (var round = 0; round < MaxListRounds && hasMore && !IsFull(); round++)
        {
            var size = round == 0 ? count : Math.Max(count, 100);
            var pages = keys.Select(key => _store.Storage.ListAsync(key, range, after, size + 1, descending, _cancellationToken));
            var parts = await Task.WhenAll(pages).ConfigureAwait(false);
            var found = parts.SelectMany(entries => entries).ToList();
            var ordered = descending ? found.OrderDescending(IndexEntry.Order) : found.Order(IndexEntry.Order);
            var entries = ordered.Take(size).ToList();

            var used = await AddUntilFullAsync(entries.ConvertAll(entry => entry.Id)).ConfigureAwait(false);
            after = entries.Take(used).LastOrDefault(after);
            hasMore = used < found.Count;
        }

        var next = hasMore ? after!.ToCursor() : null;
        return new(items, next) { UnreadableIds = unreadable };

        bool IsFull() => items.Count == count || bytes >= MaxPageBytes;

        // Returns the number of ids that the page has passed.
        async Task<int> AddUntilFullAsync(List<string> ids)
        {
            var used = 0;
            await foreach (var batch in _batches.ReadAsync(ids, RecordsPerBatch).ConfigureAwait(false))
            {
                var members = batch.ConvertAll(read => ReadMemberAsync(read, range).Observed());
                foreach (var (read, member) in batch.Zip(members))
                {
                    await AddAsync(read, member).ConfigureAwait(false);
                    used++;
                    if (IsFull())
                    {
                        return used;
                    }
                }
            }

            return used;
        }

        async Task AddAsync(RecordRead read, Task<object?> member)
        {
            try
            {
                if (await member.ConfigureAwait(false) is T item)
                {
                    items.Add(KeyValuePair.Create(read.Id, item));
                    bytes += read.Bytes;
                }
            }
            catch (InvalidDataException e) when (!skipsUnreadable)
            {
                throw new InvalidDataException($"{e.Message} To list only the other records, pass 'skipUnreadable: true'.", e);
            }
            catch (InvalidDataException e)
            {
                _logger.LogWarning(e, "A page of the index {Index} leaves out the unreadable record {Key}.", _index.Name, read.Key);
                unreadable.Add(read.Id);
            }
        }
    }

    /// <summary>Returns the record of an entry; null if it no longer belongs to the list and the range.</summary>
    private async Task<object?> ReadMemberAsync(RecordRead read, ScoreRange range)
    {
        // The entry may belong to a record that has expired, and another record may have its id by now.
        var stored = await _store.CompleteReadAsync(_type, read, _cancellationToken).ConfigureAwait(false);
        if (!Memberships.Of(stored).Lists.Contains(_list))
        {
            return null;
        }

        var record = _type.Read(read.Key, stored!);
        if (range == ScoreRange.All)
        {
            return record;
        }

        // The record may have changed since its entry was read, and a caller may delete everything in the range.
        return _index.OrderOf!(record) is { } key && range.Contains(RecordIndex.ScoreOf(key)) ? record : null;
    }

    private async Task<long> CountInPartitionAsync(string tag, ScoreRange range)
    {
        var expired = await FindExpiredAsync(tag).ConfigureAwait(false);
        return await _store.Storage.CountAsync(_type.IndexKeyOf(_list, tag), range, expired, _cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the ids of the expired records whose entries the <see cref="IndexSweeper"/> has not removed yet.</summary>
    private async Task<HashSet<string>> FindExpiredAsync(string tag)
    {
        var due = ScoreRange.UpTo(_store.Clock.GetUtcNow().ToUnixTimeMilliseconds());
        HashSet<string> expired = [];
        IndexEntry[] notes = [];
        do
        {
            notes = await _store.Storage
                .ListAsync(_type.SweepKeyOf(tag), due, notes.LastOrDefault(), NotesPerRead, descending: false, _cancellationToken)
                .ConfigureAwait(false);
            var ofList = notes.Select(note => Memberships.ParseSweepNote(note.Id)).Where(note => note.Lists.Contains(_list));
            await foreach (var batch in _batches.ReadAsync([.. ofList.Select(note => note.Id)], RecordsPerBatch).ConfigureAwait(false))
            {
                var ids = await Task.WhenAll(batch.Select(IdIfExpiredAsync)).ConfigureAwait(false);
                expired.UnionWith(ids.OfType<string>());
            }
        }
        while (notes.Length == NotesPerRead);

        return expired;

        async Task<string?> IdIfExpiredAsync(RecordRead read)
        {
            var stored = await _store.CompleteReadAsync(_type, read, _cancellationToken).ConfigureAwait(false);
            return Memberships.Of(stored).Lists.Contains(_list) ? null : read.Id;
        }
    }
}

/// <summary>The arguments of <c>ListAsync</c> that select a page.</summary>
internal sealed record PageRequest(IndexEntry? After, int Count, bool Descending, bool SkipsUnreadable);
