namespace AspireRedis.Coordination;

/// <summary>Examines some of the stored records of a type.</summary>
internal static class RecordSample
{
    private const int MaxRecords = 1000;
    private const int KeysPerPage = 1000;

    // Limits the delay of the start if Redis has many other keys.
    private const int MaxPages = 100;

    // Limits the memory that large records need.
    private const int RecordsAtOnce = 16;

    /// <summary>Calls a function with the id of each record in the sample, and returns its results.</summary>
    public static async Task<List<T>> ExamineAsync<T>(
        RedisStore store, RecordType type, Func<string, Task<T>> examineAsync, CancellationToken cancellationToken)
    {
        List<T> results = [];
        var ids = await ListIdsAsync(store, type, cancellationToken).ConfigureAwait(false);
        foreach (var chunk in ids.Chunk(RecordsAtOnce))
        {
            results.AddRange(await Task.WhenAll(chunk.Select(examineAsync)).ConfigureAwait(false));
        }

        return results;
    }

    private static async Task<IEnumerable<string>> ListIdsAsync(RedisStore store, RecordType type, CancellationToken cancellationToken)
    {
        HashSet<string> ids = [];
        string? cursor = null;
        for (var number = 0; number < MaxPages && ids.Count < MaxRecords; number++)
        {
            var page = await store.Storage.ScanAsync(type.Layout, cursor, KeysPerPage, cancellationToken).ConfigureAwait(false);
            ids.UnionWith(page.Items.Select(type.IdIn).OfType<string>());
            cursor = page.Next;
            if (cursor is null)
            {
                break;
            }
        }

        return ids.Take(MaxRecords);
    }
}
