namespace AspireRedis.Coordination;

/// <summary>Lists and retries the records whose next event a projection cannot apply.</summary>
internal sealed class BlockedRecords(Projection projection)
{
    private const int PageSize = MigrationProgress.MaxBlockingRecords;

    // The place at which the next retry continues, so that all records get their turn.
    private int _partition;
    private IndexEntry? _after;

    private IStorage Storage => projection.Store.Storage;

    public async Task<bool> IsEmptyAsync(CancellationToken cancellationToken)
        => await ListFirstAsync(cancellationToken).ConfigureAwait(false) is [];

    /// <summary>Returns the first records that need an operator. Safe for concurrent use.</summary>
    public async Task<List<BlockingRecord>> ListAsync(CancellationToken cancellationToken)
    {
        var entries = await ListFirstAsync(cancellationToken).ConfigureAwait(false);
        var positions = await Task.WhenAll(entries.Select(entry => ReadAsync(entry, cancellationToken))).ConfigureAwait(false);
        var now = projection.Store.Clock.GetUtcNow();
        var alarming = positions.OfType<HistoryPosition>().Where(position => (position.Failure!.QuietUntil ?? now) <= now);
        return [.. alarming.Select(position => position.Failure!.ToRecord(position.Id!))];
    }

    /// <summary>Retries records until the end of the list, or until a page of them has failed again.</summary>
    public async Task RetryAsync(CancellationToken cancellationToken)
    {
        var tags = projection.Rows.Layout.Tags;
        var failures = 0;
        while (_partition < tags.Count && failures < PageSize)
        {
            var page = await ListAsync(tags[_partition], _after, cancellationToken).ConfigureAwait(false);
            _after = page.Length == PageSize ? page[^1] : null;
            _partition += _after is null ? 1 : 0;
            failures += await RetryAsync(page, cancellationToken).ConfigureAwait(false);
        }

        _partition %= tags.Count;
    }

    /// <summary>Returns the number of records that are still blocked.</summary>
    private async Task<int> RetryAsync(IndexEntry[] page, CancellationToken cancellationToken)
    {
        var positions = await Task.WhenAll(page.Select(entry => ReadAsync(entry, cancellationToken))).ConfigureAwait(false);
        var records = positions.OfType<HistoryPosition>().Select(position => SourceRecord.Of(position.Id!)).ToList();
        var keys = page.Select(entry => entry.Id).ToHashSet();

        var count = 0;
        foreach (var source in projection.Sources)
        {
            var ofSource = records.FindAll(record => keys.Contains(projection.Keys.PositionOf(source.Type, record.Name)));
            if (ofSource.Count > 0)
            {
                var failures = await Projector.CatchUpAsync(projection, source, ofSource, evenIfFull: true, cancellationToken)
                    .ConfigureAwait(false);
                count += failures.Count;
            }
        }

        return count;
    }

    private async Task<List<IndexEntry>> ListFirstAsync(CancellationToken cancellationToken)
    {
        var reads = projection.Rows.Layout.Tags.Select(tag => ListAsync(tag, after: null, cancellationToken));
        var pages = await Task.WhenAll(reads).ConfigureAwait(false);
        return [.. pages.SelectMany(page => page).Take(PageSize)];
    }

    private Task<IndexEntry[]> ListAsync(string tag, IndexEntry? after, CancellationToken cancellationToken)
        => Storage.ListAsync(projection.Keys.BlockedOf(tag), after, PageSize, descending: false, cancellationToken);

    /// <summary>Returns null if the record is no longer blocked.</summary>
    private async Task<HistoryPosition?> ReadAsync(IndexEntry entry, CancellationToken cancellationToken)
    {
        var stored = await Storage.ReadAsync(entry.Id, cancellationToken).ConfigureAwait(false);
        var position = ProjectionJson.Parse<HistoryPosition>(stored);
        return position?.Failure is null ? null : position;
    }
}
