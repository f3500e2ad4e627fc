namespace AspireRedis.Coordination;

/// <summary>Applies all histories to the rows of a new build. Any instance can continue from its stored progress.</summary>
/// <remarks>The consumer groups exist before the scan begins, so they deliver each change that the scan misses.</remarks>
internal sealed class HistoryScan(Projection projection, BuildState build, CancellationToken cancellationToken)
{
    private const int RecordsPerCall = 50;

    // Each call has its own limit of bytes.
    private const int MaxConcurrentCalls = 8;

    private readonly BuildPass _pass = new(build, EvenIfFull: false, cancellationToken);

    public static async Task<ScanProgress> ReadProgressAsync(Projection projection, CancellationToken cancellationToken)
    {
        var stored = await projection.Store.Storage.ReadAsync(projection.Keys.Progress, cancellationToken).ConfigureAwait(false);
        return ProjectionJson.Parse<ScanProgress>(stored) ?? new ScanProgress();
    }

    /// <summary>Returns the number of records, when each is either applied or blocked.</summary>
    /// <exception cref="BuildChangedException">The build has been replaced or removed.</exception>
    public async Task<long> RunAsync()
    {
        var progress = await ReadProgressAsync(projection, cancellationToken).ConfigureAwait(false);
        while (progress.Source < projection.Sources.Count)
        {
            progress = await ScanSourceAsync(progress).ConfigureAwait(false);
            await SaveAsync(progress).ConfigureAwait(false);
        }

        return progress.Records;
    }

    /// <summary>Applies the remaining histories of one source, and returns the progress at the beginning of the next.</summary>
    private async Task<ScanProgress> ScanSourceAsync(ScanProgress start)
    {
        var source = projection.Sources[start.Source];
        var type = source.Type;
        await projection.Store.Storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);

        var count = start.Records;
        var scan = new ResumableScan(projection.Store, type.Layout, ResumableScan.MaxKeysPerPage, cancellationToken)
        {
            Position = new ScanPosition(start.Servers, start.Cursor),
        };
        await scan.RunToEndAsync(VisitAsync, WaitForAllReplicasAsync).ConfigureAwait(false);
        return new ScanProgress(start.Source + 1, count);

        async Task VisitAsync(IReadOnlyList<string> keys)
        {
            var records = keys.Select(type.IdIn).OfType<string>().Select(SourceRecord.Of).ToList();
            await ApplyAsync(source, records).ConfigureAwait(false);
            count += records.Count;
            if (scan.Position is { HasEnded: false } position)
            {
                await SaveAsync(new ScanProgress(start.Source, count, position.Servers, position.Cursor)).ConfigureAwait(false);
            }
        }

        Task WaitForAllReplicasAsync() => Task.WhenAll(type.Layout.Tags.Select(tag => WaitForReplicasAsync(type, tag)));
    }

    private Task ApplyAsync(ProjectionSource source, List<SourceRecord> records)
    {
        var projector = new Projector(projection, source, _pass);
        var options = new ParallelOptions { MaxDegreeOfParallelism = MaxConcurrentCalls, CancellationToken = cancellationToken };
        return Parallel.ForEachAsync(records.Chunk(RecordsPerCall), options, (chunk, _) => new ValueTask(projector.ApplyAsync([.. chunk])));
    }

    private Task SaveAsync(ScanProgress progress)
    {
        return projection.Store.RunSystemAsync(WriteAsync, options: null, cancellationToken);

        async Task WriteAsync(Transaction tx)
        {
            await projection.Builds.RequireAsync(tx, projection.Rows.Layout.Tags[0], build).ConfigureAwait(false);
            tx.Write(projection.Keys.Progress, ProjectionJson.ToBytes(progress));
        }
    }

    // Otherwise, a later failover could undo the creation of a group, or the deletion of a record that the scan has not seen.
    private Task<StoredValue> WaitForReplicasAsync(RecordType type, string tag)
        => projection.Store.RunSystemAsync(
            tx => tx.ReadStoredAsync(HistoryChange.IdPrefixOf(type, tag)).AsTask(), options: null, cancellationToken);
}

/// <summary>The stored state of a <see cref="HistoryScan"/>.</summary>
/// <param name="Source">The index of the record type that is being scanned.</param>
/// <param name="Records">The number of records that the scan has read.</param>
/// <param name="Servers">The <see cref="ScanPosition.Servers"/> of the scan of that type.</param>
/// <param name="Cursor">Its <see cref="ScanPosition.Cursor"/>.</param>
internal sealed record ScanProgress(int Source = 0, long Records = 0, string? Servers = null, string? Cursor = null);
