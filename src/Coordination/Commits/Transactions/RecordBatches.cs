namespace AspireRedis.Coordination;

/// <summary>Reads many records of a type with few round trips, and with a limit on the bytes that are in memory at once.</summary>
/// <remarks>
/// The size of a record is unknown until it is read. So all records are read together, each up to its share of the limit. The larger
/// ones are read again in smaller groups, when the caller gets to them.
/// </remarks>
internal sealed class RecordBatches(IStorage storage, RecordType type, CancellationToken cancellationToken)
{
    /// <summary>The size of a batch whose records are completed together. Each of them may have to replay its history.</summary>
    public const int RecordsPerBatch = 50;

    private const int IdsPerRead = 1000;
    private const int MaxBytes = 4 * 1024 * 1024;
    private const int GroupsOfLargerRecords = 8;

    /// <summary>Returns a read for each id, in their order. A batch ends at a number of records, or at the limit.</summary>
    public async IAsyncEnumerable<List<RecordRead>> ReadAsync(IReadOnlyList<string> ids, int maxRecords = int.MaxValue)
    {
        List<RecordRead> batch = [];
        long bytes = 0;
        await foreach (var read in ReadGroupAsync(ids).ConfigureAwait(false))
        {
            batch.Add(read);
            bytes += read.Bytes;
            if (batch.Count == maxRecords || bytes >= MaxBytes)
            {
                yield return batch;
                batch = [];
                bytes = 0;
            }
        }

        if (batch.Count > 0)
        {
            yield return batch;
        }
    }

    /// <summary>Returns the result of a function for the read of each id, in their order. There may be any number of ids.</summary>
    public async Task<List<T>> SelectAsync<T>(IEnumerable<string> ids, Func<RecordRead, Task<T>> selectAsync)
    {
        List<T> results = [];
        foreach (var chunk in ids.Chunk(IdsPerRead))
        {
            await foreach (var batch in ReadAsync(chunk, RecordsPerBatch).ConfigureAwait(false))
            {
                results.AddRange(await Task.WhenAll(batch.Select(selectAsync)).ConfigureAwait(false));
            }
        }

        return results;
    }

    private async IAsyncEnumerable<RecordRead> ReadGroupAsync(IReadOnlyList<string> ids)
    {
        if (ids is [var onlyId])
        {
            yield return await ReadWholeAsync(onlyId).ConfigureAwait(false);
            yield break;
        }

        var keys = ids.Select(type.KeyOf).ToList();
        var reads = keys.Select(key => storage.TryReadAsync(key, MaxBytes / keys.Count, cancellationToken));
        var values = await Task.WhenAll(reads).ConfigureAwait(false);

        var groupSize = Math.Max(1, ids.Count / GroupsOfLargerRecords);
        var groups = ids.Where((_, number) => values[number] is null).Chunk(groupSize);
        var larger = groups.ToAsyncEnumerable().SelectMany(ReadGroupAsync).GetAsyncEnumerator(cancellationToken);
        await using var disposal = larger.ConfigureAwait(false);
        foreach (var (number, value) in values.Index())
        {
            if (value is { } stored)
            {
                yield return new RecordRead(ids[number], keys[number], Task.FromResult(stored));
                continue;
            }

            await larger.MoveNextAsync().ConfigureAwait(false);
            yield return larger.Current;
        }
    }

    private async Task<RecordRead> ReadWholeAsync(string id)
    {
        var key = type.KeyOf(id);
        var reading = storage.ReadAsync(key, cancellationToken);
        try
        {
            await reading.ConfigureAwait(false);
        }
        catch (InvalidDataException)
        {
            // The caller gets this failure with its record, so that it can go on with the others.
        }

        return new RecordRead(id, key, reading);
    }
}

/// <summary>The read of one record. Those of <see cref="RecordBatches"/> have completed.</summary>
/// <param name="Id">The id of the record.</param>
/// <param name="Key">Its key.</param>
/// <param name="Stored">The value. The task fails if another program has written the key.</param>
internal sealed record RecordRead(string Id, string Key, Task<StoredValue> Stored)
{
    public int Bytes => Value?.Value?.Length ?? 0;

    private StoredValue? Value => Stored.IsCompletedSuccessfully ? Stored.Result : null;

    /// <summary>Saves a transaction from reading the record again. Its commit still checks the version.</summary>
    public void ShareWith(KeyTransaction tx)
    {
        if (Value is { } value)
        {
            tx.Assume(Key, value);
        }
    }
}
