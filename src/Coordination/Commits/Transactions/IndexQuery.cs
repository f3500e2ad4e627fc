using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>One call that lists or counts the records with one value of an index.</summary>
internal sealed class IndexQuery(QueryTerms terms, ILogger logger, CancellationToken cancellationToken)
{
    // Limits the work for one page if many records have just expired.
    private const int MaxListRounds = 50;
    private const int MaxPageBytes = 16 * 1024 * 1024;

    private readonly RedisStore _store = terms.Store;
    private readonly RecordType _type = terms.Type;

    public Task<Page<KeyValuePair<string, T>>> ListAsync<T>(int count, IndexEntry? after)
        where T : class
        => RunAsync(() => ReadPageAsync<T>(count, after));

    public Task<long> CountAsync()
    {
        return RunAsync(CountAllAsync);

        async Task<long> CountAllAsync()
        {
            var partitions = terms.Tags.Select(tag => new PartitionCount(terms, tag, cancellationToken).CountAsync());
            var counts = await Task.WhenAll(partitions).ConfigureAwait(false);
            return counts.Sum();
        }
    }

    /// <summary>Returns the result of a read during which the index was complete.</summary>
    private async Task<T> RunAsync<T>(Func<Task<T>> readAsync)
    {
        if (_type.Policy is IReadGuard guard)
        {
            return await guard.ReadAsync(_store, _type, terms.Tags, readAsync, cancellationToken).ConfigureAwait(false);
        }

        var catalogs = await _store.ReadCatalogsAsync(_type, terms.Tags, cancellationToken).ConfigureAwait(false);
        while (true)
        {
            catalogs.ForEach(catalog => catalog.ThrowIfIncomplete(terms.Index));
            var result = await readAsync().ConfigureAwait(false);
            if (!catalogs.Exists(catalog => catalog.IsProvisional))
            {
                return result;
            }

            // Older code may have removed a record from the index during the read.
            var earlier = catalogs.ConvertAll(catalog => catalog.Version);
            catalogs = await _store.ReadCatalogsAsync(_type, terms.Tags, cancellationToken).ConfigureAwait(false);
            if (catalogs.Select(catalog => catalog.Version).SequenceEqual(earlier))
            {
                return result;
            }
        }
    }

    private async Task<Page<KeyValuePair<string, T>>> ReadPageAsync<T>(int count, IndexEntry? after)
        where T : class
    {
        var range = terms.Bounds.Scores;
        var descending = terms.IsDescending;
        var keys = terms.Tags.Select(tag => _type.IndexKeyOf(terms.List, tag)).ToList();
        var batches = new RecordBatches(_store.Storage, _type, cancellationToken);
        List<KeyValuePair<string, T>> items = [];
        List<string> unreadable = [];
        long bytes = 0;
        var hasMore = true;
        for (var round = 0; round < MaxListRounds && hasMore && !IsFull(); round++)
        {
            var size = round == 0 ? count : Math.Max(count, 100);
            var pages = keys.Select(key => _store.Storage.ListAsync(key, range, after, size + 1, descending, cancellationToken));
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
            await foreach (var batch in batches.ReadAsync(ids, RecordBatches.RecordsPerBatch).ConfigureAwait(false))
            {
                var members = batch.ConvertAll(read => ReadMemberAsync(read).Observed());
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
            catch (InvalidDataException e) when (!terms.SkipsUnreadable)
            {
                throw new InvalidDataException($"{e.Message} To list only the other records, call SkipUnreadable() on the query.", e);
            }
            catch (InvalidDataException e)
            {
                logger.LogWarning(e, "A page of the index {Index} leaves out the unreadable record {Key}.", terms.Index.Name, read.Key);
                unreadable.Add(read.Id);
            }
        }
    }

    /// <summary>Returns the record of an entry; null if the query does not select it.</summary>
    private async Task<object?> ReadMemberAsync(RecordRead read)
    {
        var stored = await _store.CompleteReadAsync(_type, read, cancellationToken).ConfigureAwait(false);
        if (!terms.IsInList(stored))
        {
            return null;
        }

        // The record may have changed since its entry was read, and a caller may delete everything in the range.
        var record = _type.Read(read.Key, stored);
        return terms.IsWithinBounds(record) ? record : null;
    }
}
