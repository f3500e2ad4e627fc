using System.Security.Cryptography;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>Gives every record of a type the version and the indexes that this instance declares.</summary>
/// <remarks>
/// The migration first makes each <see cref="TypeCatalog"/> refuse older writers. One complete scan then finds all
/// records that still need migrating. No step relies on locks or timing, so runs may overlap, stall or crash.
/// An index that is not unique refuses no writer. Instead, a write of older code spoils the scan, which then begins again.
/// </remarks>
internal sealed class Migration(RedisStore store, RecordType type, params IEnumerable<RecordWriter> writers)
{
    private const int MaxReasonLength = 500;

    // The records of a batch commit together, and other writes wait meanwhile.
    private const int RecordsPerBatch = 50;

    private static readonly RedisTransactionOptions s_options = new() { IsRepeatable = true };

    private readonly string _key = $"{type.Name}:migration:{type.Layout.Tags[0]}:progress";
    private readonly string _changes = string.Join(',', type.Changes);

    // Version 0.3 of the library would finish a scan that older code has spoiled. With another text, it begins its own.
    private string ChangesOfNewScan => type.Changes.Any(change => change.AddsOrdinaryIndex) ? $"{_changes},tolerant" : _changes;

    /// <summary>Returns the stored progress; null if there is none for this instance's declaration.</summary>
    public async Task<MigrationProgress?> ReadProgressAsync(CancellationToken cancellationToken)
        => Parse(await store.Storage.ReadAsync(_key, cancellationToken).ConfigureAwait(false));

    /// <summary>Continues the migration for about the given time, and stores its progress.</summary>
    public async Task ContinueAsync(TimeSpan period, CancellationToken cancellationToken)
    {
        var start = store.Clock.GetTimestamp();
        var stored = await store.Storage.ReadAsync(_key, cancellationToken).ConfigureAwait(false);
        var scan = new ResumableScan(store, type.Layout, RecordsPerBatch, cancellationToken);
        var progress = await ResumeAsync(scan, Parse(stored), cancellationToken).ConfigureAwait(false);
        while (!progress.HasScanEnded)
        {
            await MigratePageAsync(scan, progress, cancellationToken).ConfigureAwait(false);
            if (store.Clock.GetElapsedTime(start) >= period)
            {
                break;
            }
        }

        byte[]? json = null;
        if (progress is { HasScanEnded: true, BlockingRecords: [], HasUnlistedRecords: false })
        {
            await FinishAsync(scan, progress.ScanId, cancellationToken).ConfigureAwait(false);
        }
        else
        {
            json = JsonSerializer.SerializeToUtf8Bytes(progress, MigrationJson.Default.MigrationProgress);
        }

        // While the same records block a migration, its runs have nothing new to store.
        var isUnchanged = stored.Value is { } earlier && earlier.Span.SequenceEqual(json);
        if (!isUnchanged)
        {
            await store.RunAsync(SaveAsync, s_options, cancellationToken).ConfigureAwait(false);
        }

        async Task SaveAsync(Transaction tx)
        {
            // A run that has stalled must not replace the progress of a later one.
            var current = await tx.ReadStoredAsync(_key).ConfigureAwait(false);
            if (current.Version == stored.Version)
            {
                tx.Write(_key, json);
            }
        }
    }

    /// <summary>Rewrites a record with the version and indexes that this instance declares, unless it is up to date.</summary>
    public async Task MigrateAsync(Transaction tx, string id)
    {
        var earlier = await tx.Records.ReadAsync(type, id).ConfigureAwait(false);
        if (earlier is null || type.IsCurrent(earlier))
        {
            return;
        }

        var current = await tx.Records.ReadReplayedAsync(type, id).ConfigureAwait(false);
        var json = type.Serialize(type.Read(type.KeyOf(id), current!));
        long eventCount = 0;
        if (type.Options.Fold is not null)
        {
            eventCount = await tx.Records.CountEventsAsync(type, id).ConfigureAwait(false);
        }
        else if (earlier.Version == type.Options.Version && Memberships.Of(earlier).Version is > 0 and var count)
        {
            // Only the indexes change, so a service without the folds can keep the history. It must not add its defaults to the state.
            eventCount = count;
            json = earlier.Json.ToArray();
        }

        tx.Records.Write(new RecordWrite(type, id, json, IsReplacement: eventCount > 0) { HistoryVersion = eventCount });
    }

    /// <summary>Makes every partition refuse older writers, and returns the new version of each catalog.</summary>
    public Task<string[]> RequireChangesAsync(CancellationToken cancellationToken)
        => RequireChangesAsync(newScanId: null, cancellationToken);

    private Task<string[]> RequireChangesAsync(string? newScanId, CancellationToken cancellationToken)
    {
        return Task.WhenAll(type.Layout.Tags.Select(
            tag => store.RunAsync(tx => RequireAsync(tx, tag), s_options, cancellationToken)));

        async Task<string> RequireAsync(Transaction tx, string tag)
        {
            var catalog = await tx.Indexes.ReadCatalogAsync(type, tag).ConfigureAwait(false);
            catalog.ThrowIfWriterIsOutdated();
            if (newScanId is not null)
            {
                catalog = catalog.BeginScan(newScanId);
            }

            var required = catalog.AdvanceTo(ChangeStage.Required, writers.Select(writer => writer.Service));
            return tx.Write(TypeCatalog.KeyOf(type, tag), required).Version;
        }
    }

    private MigrationProgress? Parse(StoredValue stored)
    {
        if (stored.Value is not { } json)
        {
            return null;
        }

        var progress = JsonSerializer.Deserialize(json.Span, MigrationJson.Default.MigrationProgress)!;
        return progress.Changes == _changes || progress.Changes == ChangesOfNewScan ? progress : null;
    }

    /// <summary>Retries the blocking records of the stored scan, or begins a new scan.</summary>
    private async Task<MigrationProgress> ResumeAsync(ResumableScan scan, MigrationProgress? progress, CancellationToken cancellationToken)
    {
        progress ??= new MigrationProgress(_changes);
        scan.Position = progress.Position;
        var catalogs = await store.ReadCatalogsAsync(type, cancellationToken).ConfigureAwait(false);
        var keepsPosition = await scan.KeepPositionOrRestartAsync().ConfigureAwait(false);
        if (keepsPosition && catalogs.TrueForAll(catalog => catalog.IsScanIntact(progress.ScanId)))
        {
            var ids = progress.BlockingRecords.ConvertAll(record => record.Id);
            progress.BlockingRecords = await MigrateAsync(ids, cancellationToken).ConfigureAwait(false);

            var mustFindUnlistedRecords = progress is { HasScanEnded: true, HasUnlistedRecords: true }
                && progress.BlockingRecords.Count < MigrationProgress.MaxBlockingRecords;
            if (!mustFindUnlistedRecords)
            {
                return progress;
            }
        }

        var scanId = RandomNumberGenerator.GetHexString(16, lowercase: true);
        await RequireChangesAsync(scanId, cancellationToken).ConfigureAwait(false);
        scan.Position = new ScanPosition(scan.Position.Servers);
        return new MigrationProgress(ChangesOfNewScan) { ScanId = scanId, Position = scan.Position };
    }

    private async Task MigratePageAsync(ResumableScan scan, MigrationProgress progress, CancellationToken cancellationToken)
    {
        var keys = await scan.ReadNextAsync().ConfigureAwait(false);
        var ids = keys.Select(type.IdIn).OfType<string>().ToList();
        progress.Add(await MigrateAsync(ids, cancellationToken).ConfigureAwait(false));
        progress.CheckedRecords += ids.Count;
        progress.Position = scan.Position;
    }

    /// <summary>Migrates each record in a transaction of its own, and returns those that fail.</summary>
    private async Task<List<BlockingRecord>> MigrateAsync(List<string> ids, CancellationToken cancellationToken)
    {
        List<BlockingRecord> blocking = [];
        var batches = new RecordBatches(store.Storage, type, cancellationToken);
        await foreach (var batch in batches.ReadAsync(ids, RecordsPerBatch).ConfigureAwait(false))
        {
            var failures = await Task.WhenAll(batch.Select(TryMigrateAsync)).ConfigureAwait(false);
            blocking.AddRange(failures.OfType<BlockingRecord>());
        }

        return blocking;

        Task RunAsync(Transaction tx, RecordRead read)
        {
            read.ShareWith(tx);
            return MigrateAsync(tx, read.Id);
        }

        async Task<BlockingRecord?> TryMigrateAsync(RecordRead read)
        {
            try
            {
                await store.RunAsync(tx => RunAsync(tx, read), s_options, cancellationToken).ConfigureAwait(false);
                return null;
            }
            catch (Exception e) when (e is not (LeaseLostException or OutOfMemoryException) && !RedisFailure.IsOutage(e))
            {
                cancellationToken.ThrowIfCancellationRequested();
                return new BlockingRecord(read.Id, e.Message[..Math.Min(e.Message.Length, MaxReasonLength)])
                {
                    Summary = BlockingRecord.Summarize(e),
                    RecordName = type.Name,
                };
            }
        }
    }

    /// <summary>Marks the changes as finished, unless a failover or a moved slot may have left a record unmigrated.</summary>
    private async Task FinishAsync(ResumableScan scan, string? scanId, CancellationToken cancellationToken)
    {
        // Redis may still fail over after the check below, so rewrite the catalogs first.
        // If the promoted replica has the new catalog versions, it also has all earlier writes.
        var versions = await RequireChangesAsync(cancellationToken).ConfigureAwait(false);
        if (!await scan.KeepPositionOrRestartAsync().ConfigureAwait(false))
        {
            return;
        }

        foreach (var (tag, version) in type.Layout.Tags.Zip(versions))
        {
            await store.RunAsync(tx => FinishAsync(tx, tag, version, scanId), s_options, cancellationToken)
                .ConfigureAwait(false);
        }
    }

    private async Task FinishAsync(Transaction tx, string tag, string expectedVersion, string? scanId)
    {
        var catalog = await tx.Indexes.ReadCatalogAsync(type, tag).ConfigureAwait(false);
        if (catalog.Version == expectedVersion)
        {
            tx.Write(TypeCatalog.KeyOf(type, tag), catalog.EndScan(scanId).AdvanceTo(ChangeStage.Finished));
        }
    }
}
