using System.Text;

namespace AspireRedis.Coordination;

/// <summary>The indexes that each writer of a type must keep in one partition. Immutable.</summary>
/// <remarks>
/// At first, these are the indexes of the type's first writer; see <see cref="PartitionLayout.FirstIndexes"/>. Only a rewrite changes
/// them, and stores them in a key that commits check. An index that is being built has a question mark and a random text after its label.
/// </remarks>
internal sealed class IndexCatalog(RecordType type, StoredValue stored)
{
    private readonly string[] _entries = (stored.Value is { } text ? Encoding.UTF8.GetString(text.Span) : type.Layout.FirstIndexes)
        .Split(' ', StringSplitOptions.RemoveEmptyEntries);

    /// <summary>Returns the key. It is among the type's locks, so that one command can check it together with a record's lock.</summary>
    public static string KeyOf(RecordType type, string tag) => $"lock:{type.Name}:{tag}:indexes";

    /// <summary>Makes all writers keep exactly the indexes of this process. Returns the entries of each partition.</summary>
    /// <exception cref="InvalidOperationException">This process neither declares nor removes an existing index.</exception>
    public static async Task<string[][]> BeginBuildAsync(RedisStore store, RecordType type, CancellationToken cancellationToken)
    {
        await store.Storage.EnsureAsync(type.Layout, store: true, cancellationToken).ConfigureAwait(false);

        var mark = Guid.NewGuid().ToString("N");
        var changes = type.Layout.Tags.Select(tag => ChangeAsync(store, type, tag, catalog => catalog.Begin(mark), cancellationToken));
        return await Task.WhenAll(changes).ConfigureAwait(false);
    }

    /// <summary>Marks the indexes as built after a complete rewrite.</summary>
    public static Task FinishBuildAsync(RedisStore store, RecordType type, string[][] begun, CancellationToken cancellationToken)
    {
        var changes = type.Layout.Tags.Select(
            (tag, number) => ChangeAsync(store, type, tag, catalog => catalog.Finish(begun[number]), cancellationToken));
        return Task.WhenAll(changes);
    }

    public bool IsBuilt(RecordIndex index) => _entries.Contains(index.Label);

    public void ThrowIfNotBuilt(RecordIndex index)
    {
        if (!IsBuilt(index))
        {
            throw new InvalidOperationException($"The index '{index.Name}' may lack records of '{type.Name}', because they were written "
                + "without it. Call IRedisStore.RewriteAsync to build it, and repair any unreadable records that it reports.");
        }
    }

    public void ThrowIfAnyIsUnknown()
    {
        if (UnknownLabels().FirstOrDefault() is { } label)
        {
            throw UnknownIndex(label);
        }
    }

    private static string LabelIn(string entry) => entry.Split('?')[0];

    private static Task<string[]> ChangeAsync(
        RedisStore store,
        RecordType type,
        string tag,
        Func<IndexCatalog, string[]> change,
        CancellationToken cancellationToken)
    {
        IMarkStore raw = store;
        return raw.TransactAsync(work: null, tx => WriteAsync((Transaction)tx), options: null, cancellationToken);

        async Task<string[]> WriteAsync(Transaction tx)
        {
            var catalog = await tx.ReadCatalogAsync(type, tag).ConfigureAwait(false);
            var entries = change(catalog);
            if (!entries.SequenceEqual(catalog._entries))
            {
                var text = string.Join(' ', entries);
                var value = text == type.Layout.FirstIndexes ? null : Encoding.UTF8.GetBytes(text);
                tx.Write(KeyOf(type, tag), value, timeToLive: null);
            }

            return entries;
        }
    }

    private string[] Begin(string mark)
    {
        foreach (var label in UnknownLabels())
        {
            if (!type.Options.RemovedIndexes.Contains(label.Split(':')[0]))
            {
                throw UnknownIndex(label);
            }
        }

        List<string> entries = [];
        foreach (var index in type.Options.Indexes.Values)
        {
            var existing = Array.Find(_entries, entry => LabelIn(entry) == index.Label);
            entries.Add(existing ?? $"{index.Label}?{mark}");
        }

        return [.. entries];
    }

    // If another mark has appeared, some writers were allowed to ignore the index in the meantime.
    private string[] Finish(string[] begun) => Array.ConvertAll(_entries, entry => begun.Contains(entry) ? LabelIn(entry) : entry);

    private IEnumerable<string> UnknownLabels()
    {
        var declared = type.Options.Indexes.Values.Select(index => index.Label);
        return _entries.Select(LabelIn).Except(declared);
    }

    private InvalidOperationException UnknownIndex(string label) => new(
        $"Nothing was written, because this process does not declare the index '{label}' of '{type.Name}'. "
        + "Declare it, or declare RemoveIndex and call IRedisStore.RewriteAsync.");
}
