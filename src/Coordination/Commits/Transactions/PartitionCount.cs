using System.Collections.ObjectModel;

namespace AspireRedis.Coordination;

/// <summary>Counts the records of a query in one partition: the entries of its list, without those that it does not select.</summary>
internal sealed class PartitionCount(QueryTerms terms, string tag, CancellationToken cancellationToken)
{
    private const int EntriesPerRead = 1000;

    // Reading one record costs about as much as listing this many notes of the sweep.
    private const int NotesPerRecord = 10;

    private readonly IStorage _storage = terms.Store.Storage;
    private readonly string _key = terms.Type.IndexKeyOf(terms.List, tag);

    public async Task<long> CountAsync()
    {
        var searches = terms.Bounds.Edges.Select(FindOutsideBoundsAsync).Append(FindExpiredAsync());
        var found = await Task.WhenAll(searches).ConfigureAwait(false);
        var excluded = found.SelectMany(ids => ids).ToHashSet();
        return await _storage.CountAsync(_key, terms.Bounds.Scores, excluded, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the ids of the expired records whose entries the <see cref="IndexSweeper"/> has not removed yet.</summary>
    private async Task<List<string>> FindExpiredAsync()
    {
        var sweepKey = terms.Type.SweepKeyOf(tag);
        var now = terms.Store.Clock.GetUtcNow().ToUnixTimeMilliseconds();
        var due = await _storage.CountAsync(sweepKey, now, cancellationToken).ConfigureAwait(false);
        if (due == 0)
        {
            return [];
        }

        // All lists share the notes, and older releases would not maintain a set for each list. So a short list checks its own records.
        var range = terms.Bounds.Scores;
        var listed = await _storage.CountAsync(_key, range, ReadOnlySet<string>.Empty, cancellationToken).ConfigureAwait(false);
        if (listed * NotesPerRecord <= due)
        {
            return await FindAsync(ListAsync(_key, range), HasExpiredAsync).ConfigureAwait(false);
        }

        var noted = ListAsync(sweepKey, ScoreRange.UpTo(now))
            .Select(Memberships.ParseSweepNote)
            .Where(note => note.Lists.Contains(terms.List))
            .Select(note => note.Id);
        return await FindAsync(noted, HasExpiredAsync).ConfigureAwait(false);
    }

    private async Task<bool> HasExpiredAsync(RecordRead read)
    {
        try
        {
            var stored = await read.Stored.ConfigureAwait(false);
            return !terms.IsInList(StoredRecord.Parse(read.Key, stored.Value));
        }
        catch (InvalidDataException)
        {
            // An unreadable record counts.
            return false;
        }
    }

    /// <summary>Returns the ids of the records that have the score of a bound, but whose sort keys are on its other side.</summary>
    private Task<List<string>> FindOutsideBoundsAsync(double score)
    {
        return FindAsync(ListAsync(_key, ScoreRange.UpTo(score) with { From = score }), IsOutsideAsync);

        async Task<bool> IsOutsideAsync(RecordRead read)
        {
            try
            {
                var stored = await terms.Store.CompleteReadAsync(terms.Type, read, cancellationToken).ConfigureAwait(false);
                return !terms.IsInList(stored) || !terms.IsWithinBounds(terms.Type.Read(read.Key, stored));
            }
            catch (InvalidDataException)
            {
                // An unreadable record counts as if it had the key of the bound, so that adjacent ranges count it once.
                return terms.Bounds.Before is { } before && SortKey.ScoreOf(before) == score;
            }
        }
    }

    private async Task<List<string>> FindAsync(IAsyncEnumerable<string> candidates, Func<RecordRead, Task<bool>> isMatchAsync)
    {
        var ids = await candidates.ToListAsync(cancellationToken).ConfigureAwait(false);
        var matches = await new RecordBatches(_storage, terms.Type, cancellationToken).SelectAsync(ids, isMatchAsync).ConfigureAwait(false);
        return [.. ids.Where((_, number) => matches[number])];
    }

    private async IAsyncEnumerable<string> ListAsync(string key, ScoreRange range)
    {
        IndexEntry[] entries = [];
        do
        {
            entries = await _storage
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
