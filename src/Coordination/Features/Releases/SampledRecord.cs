namespace AspireRedis.Coordination;

/// <summary>A record in a <see cref="RecordSample"/>.</summary>
/// <param name="Id">The id of the record.</param>
/// <param name="Key">Its key.</param>
/// <param name="Version">The <see cref="StoredValue.Version"/> that was read.</param>
/// <param name="Stored">The record.</param>
/// <param name="Catalog">The catalog of its partition, which was read before the record.</param>
/// <param name="Budget">The budget for further reads of its sample.</param>
internal sealed record SampledRecord(string Id, string Key, string Version, StoredRecord Stored, TypeCatalog Catalog, SampleBudget Budget)
{
    /// <summary>Returns null if the key is missing, or does not contain a record.</summary>
    public static SampledRecord? From(RecordRead read, TypeCatalog catalog, SampleBudget budget)
    {
        try
        {
            var value = read.Stored.GetAwaiter().GetResult();
            var stored = StoredRecord.Parse(read.Key, value.Value);
            return stored is null ? null : new SampledRecord(read.Id, read.Key, value.Version, stored, catalog, budget);
        }
        catch (InvalidDataException)
        {
            // One damaged record must not stop a release.
            return null;
        }
    }

    /// <summary>Returns false if a running instance has written the record since it was read.</summary>
    public async Task<bool> IsUnchangedAsync(IStorage storage, CancellationToken cancellationToken)
    {
        var current = await storage.ReadAsync(Key, cancellationToken).ConfigureAwait(false);
        return current.Version == Version;
    }
}

/// <summary>Limits the bytes that one sample reads. Safe for concurrent use.</summary>
internal sealed class SampleBudget
{
    public const int MaxBytes = 16 * 1024 * 1024;

    private readonly Lock _lock = new();
    private long _spent;

    public bool HasRefused { get; private set; }

    public bool TrySpend(long bytes)
    {
        lock (_lock)
        {
            if (_spent + bytes > MaxBytes)
            {
                HasRefused = true;
                return false;
            }

            _spent += bytes;
            return true;
        }
    }
}
