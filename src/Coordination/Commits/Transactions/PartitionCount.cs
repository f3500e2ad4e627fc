namespace AspireRedis.Coordination;

/// <summary>Counts the records of a query in one partition: the entries of its list, without those that it does not select.</summary>
internal sealed class PartitionCount(QueryTerms terms, string tag, CancellationToken cancellationToken)
{
    private const int EntriesPerRead = 1000;

    // Each record of a batch may have to replay its history.
    private const int RecordsPerBatch = 50;

    private readonly RedisStore _store = terms.Store;
    private readonly string _key = terms.Type.IndexKeyOf(terms.List, tag);

    public async Task<long> CountAsync()
    {
        var searches = terms.Bounds.Edges.Select(FindOutsideBoundsAsync).Append(FindExpiredAsync());
        var found = await Task.WhenAll(searches).ConfigureAwait(false);
        var excluded = found.SelectMany(ids => ids).ToHashSet();
        return await _store.Storage.CountAsync(_key, terms.Bounds.Scores, excluded, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the ids of the expired records whose entries the <see cref="IndexSweeper"/> has not removed yet.</summary>
    private Task<List<string>> FindExpiredAsync()
    {
        var due = ScoreRange.UpTo(_store.Clock.GetUtcNow().ToUnixTimeMilliseconds());
        var ids = ListAsync(terms.Type.SweepKeyOf(tag), due)
            .Select(Memberships.ParseSweepNote)
            .Where(note => note.Lists.Contains(terms.List))
            .Select(note => note.Id);
        return FindAsync(ids, (_, stored) => !terms.IsInList(stored));
    }

    /// <summary>Returns the ids of the records that have the score of a bound, but whose sort keys are on its other side.</summary>
    private Task<List<string>> FindOutsideBoundsAsync(double score)
    {
        return FindAsync(ListAsync(_key, ScoreRange.UpTo(score) with { From = score }), IsOutside);

        bool IsOutside(RecordRead read, StoredRecord? stored)
        {
            try
            {
                return !terms.IsInList(stored) || !terms.IsWithinBounds(terms.Type.Read(read.Key, stored));
            }
            catch (InvalidDataException)
            {
                // An unreadable record counts as if it had the key of the bound, so that adjacent ranges count it once.
                return terms.Bounds.Before is { } before && SortKey.ScoreOf(before) == score;
            }
        }
    }

    private async Task<List<string>> FindAsync(IAsyncEnumerable<string> ids, Func<RecordRead, StoredRecord?, bool> isMatch)
    {
        List<string> found = [];
        var batches = new RecordBatches(_store.Storage, terms.Type, cancellationToken);
        var reads = ids.Chunk(EntriesPerRead).SelectMany(chunk => batches.ReadAsync(chunk, RecordsPerBatch));
        await foreach (var batch in reads.ConfigureAwait(false))
        {
            var matches = await Task.WhenAll(batch.Select(IdIfMatchAsync)).ConfigureAwait(false);
            found.AddRange(matches.OfType<string>());
        }

        return found;

        async Task<string?> IdIfMatchAsync(RecordRead read)
        {
            var stored = await _store.CompleteReadAsync(terms.Type, read, cancellationToken).ConfigureAwait(false);
            return isMatch(read, stored) ? read.Id : null;
        }
    }

    private async IAsyncEnumerable<string> ListAsync(string key, ScoreRange range)
    {
        IndexEntry[] entries = [];
        do
        {
            entries = await _store.Storage
                .ListAsync(key, range, entries.LastOrDefault(), EntriesPerRead, descending: false, cancellationToken)
                .ConfigureAwait(false);
            foreach (var entry in entries)
            {
                yield return entry.Id;
            }
        }
        while (entries.Length == EntriesPerRead);
    }
}
