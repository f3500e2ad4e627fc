using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Examines some of the stored records, for all rules of one release check. Safe for concurrent use.</summary>
/// <remarks>The types take turns, so that the memory does not grow with their number.</remarks>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle.")]
internal sealed class RecordSample(RedisStore store, SampleScan scan, ILogger logger)
{
    // Limits the delay of the start if Redis has many other keys.
    private const int MaxPages = 500;

    // A short scan still finds the records that an index leaves out, unless they are rare.
    private const int MaxPagesBesideIndex = 5;

    private readonly SemaphoreSlim _turn = new(1);

    /// <summary>Returns false for a lack of memory, which says nothing about the record that was being read.</summary>
    public static bool IsCausedByRecord(Exception failure) => failure.GetBaseException() is not OutOfMemoryException;

    /// <summary>Calls a function with each record in the sample of a type, and returns its results.</summary>
    /// <exception cref="InsufficientMemoryException">The process has too little memory.</exception>
    public async Task<List<T>> ExamineAsync<T>(
        RecordType type, int recordsAtOnce, Func<SampledRecord, Task<T>> examineAsync, CancellationToken cancellationToken)
    {
        // This precedes the turn. Otherwise, each type would wait for the timeouts of all others whose shard is down.
        var catalogs = await store.ReadCatalogsAsync(type, cancellationToken).ConfigureAwait(false);
        if (type.Policy.HasCatalog && !catalogs.Exists(catalog => catalog.IsStored))
        {
            return [];
        }

        await _turn.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            return await ExamineInTurnAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (!IsCausedByRecord(e))
        {
            throw new InsufficientMemoryException(
                $"The release check ran out of memory while it read records of '{type.Name}'. Give the process more memory.",
                e.GetBaseException());
        }
        finally
        {
            _turn.Release();
        }

        async Task<List<T>> ExamineInTurnAsync()
        {
            var ids = await ListIdsAsync(type, catalogs, cancellationToken).ConfigureAwait(false);
            var catalogOf = type.Layout.Tags.Zip(catalogs).ToDictionary();
            var budget = new SampleBudget();
            var batches = new RecordBatches(store.Storage, type, cancellationToken);
            List<T> results = [];
            await foreach (var batch in batches.ReadAsync(ids, recordsAtOnce).ConfigureAwait(false))
            {
                var records = batch.Select(read => SampledRecord.From(read, catalogOf[type.TagOf(read.Id)], budget));
                results.AddRange(await Task.WhenAll(records.OfType<SampledRecord>().Select(examineAsync)).ConfigureAwait(false));
                if (!budget.TrySpend(batch.Sum(read => read.Bytes)))
                {
                    break;
                }
            }

            if (budget.HasRefused)
            {
                LogEarlyEnd(type, $"it has reached {SampleBudget.MaxBytes / (1024 * 1024)} MB");
            }

            return results;
        }
    }

    private async Task<List<string>> ListIdsAsync(RecordType type, List<TypeCatalog> catalogs, CancellationToken cancellationToken)
    {
        var indexed = await ListIndexedIdsAsync(type, catalogs, cancellationToken).ConfigureAwait(false);
        if (indexed.Count > 0)
        {
            await TryScanBesideIndexAsync(type, cancellationToken).ConfigureAwait(false);
        }
        else if (!await scan.ContinueAsync(type, MaxPages, cancellationToken).ConfigureAwait(false))
        {
            LogEarlyEnd(type, $"the scan has passed about {MaxPages * SampleScan.KeysPerPage} keys");
        }

        return [.. scan.IdsOf(type).Union(indexed).Take(SampleScan.MaxRecords)];
    }

    /// <summary>Returns ids from an index that has only one list. The lists of the others have names that only a scan can find.</summary>
    private async Task<List<string>> ListIndexedIdsAsync(RecordType type, List<TypeCatalog> catalogs, CancellationToken cancellationToken)
    {
        var usable = type.Options.Indexes.Values.Where(index => catalogs.TrueForAll(catalog => catalog.IsComplete(index)));
        if (usable.FirstOrDefault(index => index is { ValueOf: null, IsUnique: false }) is not { } ordered)
        {
            return [];
        }

        var list = ordered.GetListName(value: null, id: null, store.Records.Json);
        var count = 1 + (SampleScan.MaxRecords / type.Layout.Tags.Count);
        var reads = type.Layout.Tags.Select(
            tag => store.Storage.ListAsync(type.IndexKeyOf(list, tag), after: null, count, descending: true, cancellationToken));
        var partitions = await Task.WhenAll(reads).ConfigureAwait(false);
        return [.. partitions.SelectMany(entries => entries).Select(entry => entry.Id)];
    }

    private async Task TryScanBesideIndexAsync(RecordType type, CancellationToken cancellationToken)
    {
        try
        {
            await scan.ContinueAsync(type, MaxPagesBesideIndex, cancellationToken).ConfigureAwait(false);
        }
        catch (InvalidOperationException e) when (PermissionDenied.Is(e.GetBaseException()))
        {
            // The ids of the index are enough.
        }
    }

    private void LogEarlyEnd(RecordType type, string reason) => logger.LogInformation(
        "The sample of '{Record}' has ended early, because {Reason}. The release check may have missed a difference.", type.Name, reason);
}
