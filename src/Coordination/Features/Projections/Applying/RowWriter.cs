namespace AspireRedis.Coordination;

/// <summary>Commits slices of histories to the rows, so that each event takes effect once. Safe for concurrent use.</summary>
/// <remarks>
/// A position commits together with the rows of its partition. Each other partition has its own count for that history, and commits
/// first. After a crash in between, the slice is read again, and those partitions skip the events that they already have.
/// </remarks>
internal sealed class RowWriter(Projection projection)
{
    private const int MaxRowBytesPerCommit = 8 * 1024 * 1024;

    // The position and the counts of a deleted history stay for a while, so that a stalled worker cannot apply its events again.
    private static readonly TimeSpan s_deletedPositionTtl = TimeSpan.FromDays(1);

    // Concurrent commits of this instance would conflict on shared rows, and then acquire a lock for each of them.
    private readonly Dictionary<string, SemaphoreSlim> _turns
        = projection.Rows.Layout.Tags.ToDictionary(tag => tag, _ => new SemaphoreSlim(1));

    /// <summary>Applies slices, and returns those whose position no other worker has moved meanwhile.</summary>
    /// <exception cref="BuildChangedException">The build has been replaced or removed.</exception>
    /// <exception cref="InvalidDataException">A function has failed, or the rows are too large for one commit.</exception>
    public async Task<List<HistorySlice>> WriteAsync(BuildPass pass, List<HistorySlice> slices)
    {
        var elsewhere = slices
            .SelectMany(OtherPartitionsOf, (slice, tag) => (Slice: slice, Tag: tag))
            .GroupBy(pair => pair.Tag, pair => pair.Slice);
        await Task.WhenAll(elsewhere.Select(partition => CommitAsync(pass, partition, MoveCountsAsync))).ConfigureAwait(false);

        var beside = slices.GroupBy(slice => slice.Start.Tag);
        var moved = await Task.WhenAll(beside.Select(partition => CommitAsync(pass, partition, MovePositionsAsync))).ConfigureAwait(false);
        return [.. moved.SelectMany(ofPartition => ofPartition)];
    }

    /// <summary>Lets the counts of the histories that these slices leave expire.</summary>
    /// <remarks>Call it before <see cref="WriteAsync"/>, because a moved position no longer names its earlier history.</remarks>
    /// <exception cref="BuildChangedException">The build has been replaced or removed.</exception>
    public Task ExpireCountsAsync(BuildPass pass, List<HistorySlice> slices)
    {
        var leaving = slices.FindAll(slice => slice.LeavesHistory);
        if (leaving is [])
        {
            return Task.CompletedTask;
        }

        return Task.WhenAll(projection.Rows.Layout.Tags.Select(tag => ExpireCountsAsync(pass, tag, leaving)));
    }

    private static IEnumerable<string> OtherPartitionsOf(HistorySlice slice)
        => slice.Changes.Select(change => change.Tag).Where(tag => tag != slice.Start.Tag).Distinct();

    private async Task ExpireCountsAsync(BuildPass pass, string tag, List<HistorySlice> leaving)
    {
        // A history usually has counts in only a few partitions, and a read is cheaper than a commit.
        var elsewhere = leaving.Where(slice => slice.Start.Tag != tag);
        var keys = elsewhere.Select(slice => projection.Keys.CountOf(tag, slice.Start.Position!)).ToList();
        var reads = keys.Select(key => projection.Store.Storage.ReadAsync(key, pass.CancellationToken));
        var counts = await Task.WhenAll(reads).ConfigureAwait(false);
        var existing = keys.Where((_, number) => counts[number].Value is not null).ToList();
        if (existing.Count > 0)
        {
            await projection.Store.RunSystemAsync(RunAsync, pass.Options, pass.CancellationToken).ConfigureAwait(false);
        }

        async Task RunAsync(Transaction tx)
        {
            await projection.Builds.RequireAsync(tx, tag, pass.Build).ConfigureAwait(false);
            existing.ForEach(key => tx.Expire(key, s_deletedPositionTtl));
        }
    }

    private async Task<List<HistorySlice>> CommitAsync(
        BuildPass pass,
        IGrouping<string, HistorySlice> partition,
        Func<Transaction, IGrouping<string, HistorySlice>, Task<List<HistorySlice>>> moveAsync)
    {
        List<RecordRead>? rows = null;
        var turn = _turns[partition.Key];
        await turn.WaitAsync(pass.CancellationToken).ConfigureAwait(false);
        try
        {
            return await projection.Store.RunSystemAsync(RunAsync, pass.Options, pass.CancellationToken).ConfigureAwait(false);
        }
        finally
        {
            turn.Release();
        }

        async Task<List<HistorySlice>> RunAsync(Transaction tx)
        {
            tx.Prefetch(projection.Keys.StateOf(partition.Key));
            rows ??= await ReadRowsAsync(partition, pass.CancellationToken).ConfigureAwait(false);
            foreach (var row in rows)
            {
                row.ShareWith(tx);
                tx.Prefetch(row.Key);
            }

            await projection.Builds.RequireAsync(tx, partition.Key, pass.Build).ConfigureAwait(false);
            return await moveAsync(tx, partition).ConfigureAwait(false);
        }
    }

    /// <summary>Throws if the rows are too large, so that the <see cref="Projector"/> tries fewer events. One event always fits.</summary>
    private async Task<List<RecordRead>> ReadRowsAsync(IGrouping<string, HistorySlice> partition, CancellationToken cancellationToken)
    {
        var changes = partition.SelectMany(slice => slice.Changes).Where(change => change.Tag == partition.Key);
        var ids = changes.Select(change => change.RowId).Distinct().ToList();
        var isDivisible = partition.Count() > 1 || partition.First().Events.Count > 1;

        List<RecordRead> rows = [];
        long bytes = 0;
        var batches = new RecordBatches(projection.Store.Storage, projection.Rows, cancellationToken);
        await foreach (var batch in batches.ReadAsync(ids).ConfigureAwait(false))
        {
            rows.AddRange(batch);
            bytes += batch.Sum(row => row.Bytes);
            if (isDivisible && bytes > MaxRowBytesPerCommit && rows.Count < ids.Count)
            {
                throw new InvalidDataException("The rows of these events are too large for one commit.");
            }
        }

        return rows;
    }

    private async Task<List<HistorySlice>> MovePositionsAsync(Transaction tx, IGrouping<string, HistorySlice> partition)
    {
        foreach (var start in partition.Select(slice => slice.Start))
        {
            tx.Assume(start.Key, start.Stored);
            tx.Prefetch(start.Key);
        }

        List<HistorySlice> moved = [];
        foreach (var slice in partition)
        {
            var stored = await tx.ReadStoredAsync(slice.Start.Key).ConfigureAwait(false);
            if (stored.Version == slice.Start.Stored.Version)
            {
                WritePosition(tx, slice.Start, slice.End);
                moved.Add(slice);
            }
        }

        var changes = moved.SelectMany(slice => slice.Changes).Where(change => change.Tag == partition.Key);
        await ChangeRowsAsync(tx, changes).ConfigureAwait(false);
        return moved;
    }

    private async Task<List<HistorySlice>> MoveCountsAsync(Transaction tx, IGrouping<string, HistorySlice> partition)
    {
        var tag = partition.Key;
        foreach (var slice in partition)
        {
            tx.Prefetch(projection.Keys.CountOf(tag, slice.End));
        }

        List<HistorySlice> moved = [];
        List<RowChange> changes = [];
        foreach (var slice in partition)
        {
            var key = projection.Keys.CountOf(tag, slice.End);
            var stored = await tx.ReadStoredAsync(key).ConfigureAwait(false);
            var count = ProjectionJson.Parse<HistoryPosition>(stored)?.Count ?? 0;
            if (count < slice.End.Count)
            {
                changes.AddRange(slice.Changes.Where(change => change.Tag == tag && change.Version > count));

                // A position may pass a deleted history without ever resting in it, so nothing else would let its count expire.
                // Any other count keeps its expiry, because its history may have been deleted and finished while this worker stalled.
                TimeSpan? timeToLive = slice.End.DeletedLength is null ? null : s_deletedPositionTtl;
                tx.Write(key, ProjectionJson.ToBytes(new HistoryPosition(slice.End.Count)), timeToLive, timeToLive is null);
                moved.Add(slice);
            }
        }

        await ChangeRowsAsync(tx, changes).ConfigureAwait(false);
        return moved;
    }

    private void WritePosition(Transaction tx, SliceStart start, HistoryPosition end)
    {
        if (end == start.Position)
        {
            return;
        }

        tx.Write(start.Key, ProjectionJson.ToBytes(end), end.Id is null ? s_deletedPositionTtl : null);
        if (end.Failure != start.Position?.Failure)
        {
            tx.Index(projection.Keys.BlockedOf(start.Tag), start.Key, score: end.Failure is null ? null : 0);
        }
    }

    private async Task ChangeRowsAsync(Transaction tx, IEnumerable<RowChange> changes)
    {
        var rows = projection.Rows;
        foreach (var ofRow in changes.GroupBy(change => change.RowId))
        {
            var stored = await tx.Records.ReadAsync(rows, ofRow.Key).ConfigureAwait(false);
            var row = rows.Read<object>(rows.KeyOf(ofRow.Key), stored);
            foreach (var change in ofRow)
            {
                // This throws after a timeout, so that slow functions do not keep running.
                tx.Use(key: null);
                row = change.Apply(row);
            }

            var json = row is null ? null : rows.Serialize(row);
            tx.Records.Write(new RecordWrite(rows, ofRow.Key, json));
        }
    }
}

/// <summary>The build for which one call applies histories.</summary>
/// <param name="Build">The build. It must have been read before any position, because the next build removes those.</param>
/// <param name="EvenIfFull">true if a full Redis accepts the commits, because they work off a backlog.</param>
/// <param name="CancellationToken">The token to monitor for cancellation requests.</param>
internal sealed record BuildPass(BuildState Build, bool EvenIfFull, CancellationToken CancellationToken)
{
    public RedisTransactionOptions Options { get; } = new() { EvenIfFull = EvenIfFull };
}
