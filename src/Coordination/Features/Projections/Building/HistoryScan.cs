namespace AspireRedis.Coordination;

/// <summary>Applies all histories to the rows of a new build. Any instance can continue from its stored progress.</summary>
/// <remarks>The consumer groups exist before the scan begins, so they deliver each change that the scan misses.</remarks>
internal sealed class HistoryScan(Projection projection, BuildState build, CancellationToken cancellationToken)
{
    public const int KeysPerPage = 1000;

    private const int RecordsPerCall = 50;

    private readonly BuildPass _pass = new(build, EvenIfFull: false, cancellationToken);

    private IStorage Storage => projection.Store.Storage;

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
            progress = await ScanPageAsync(progress).ConfigureAwait(false);
            await projection.Store.RunSystemAsync(SaveAsync, options: null, cancellationToken).ConfigureAwait(false);
        }

        return progress.Records;

        async Task SaveAsync(Transaction tx)
        {
            await projection.Builds.RequireAsync(tx, projection.Rows.Layout.Tags[0], build).ConfigureAwait(false);
            tx.Write(projection.Keys.Progress, ProjectionJson.ToBytes(progress));
        }
    }

    private async Task<ScanProgress> ScanPageAsync(ScanProgress progress)
    {
        var source = projection.Sources[progress.Source];
        var type = source.Type;
        await Storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);
        var servers = progress.Servers ?? await Storage.IdentifyServersAsync(type.Layout, cancellationToken).ConfigureAwait(false);

        var page = await Storage.ScanAsync(type.Layout, progress.Cursor, KeysPerPage, cancellationToken).ConfigureAwait(false);
        var records = page.Items.Select(type.IdIn).OfType<string>().Select(SourceRecord.Of).ToList();
        var projector = new Projector(projection, source, _pass);
        await Task.WhenAll(records.Chunk(RecordsPerCall).Select(chunk => projector.ApplyAsync([.. chunk]))).ConfigureAwait(false);

        var count = progress.Records + records.Count;
        if (page.Next is not null)
        {
            return new ScanProgress(progress.Source, count, servers, page.Next);
        }

        // After a failover or a moved slot, the scan may have missed records, so it begins again.
        await Task.WhenAll(type.Layout.Tags.Select(tag => WaitForReplicasAsync(type, tag))).ConfigureAwait(false);
        var isComplete = servers == await Storage.IdentifyServersAsync(type.Layout, cancellationToken).ConfigureAwait(false);
        return new ScanProgress(isComplete ? progress.Source + 1 : progress.Source, count);
    }

    // Otherwise, a later failover could undo the creation of a group, or the deletion of a record that the scan has not seen.
    private Task<StoredValue> WaitForReplicasAsync(RecordType type, string tag)
        => projection.Store.RunSystemAsync(
            tx => tx.ReadStoredAsync(HistoryChange.IdPrefixOf(type, tag)).AsTask(), options: null, cancellationToken);
}

/// <summary>The stored state of a <see cref="HistoryScan"/>.</summary>
/// <param name="Source">The index of the record type that is being scanned.</param>
/// <param name="Records">The number of records that the scan has read.</param>
/// <param name="Servers">The result of <see cref="IStorage.IdentifyServersAsync"/> before the first page of this type.</param>
/// <param name="Cursor">The cursor of the next page; null for the first.</param>
internal sealed record ScanProgress(int Source = 0, long Records = 0, string? Servers = null, string? Cursor = null);
