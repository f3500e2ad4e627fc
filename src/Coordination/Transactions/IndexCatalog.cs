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

    /// <summary>Makes all writers keep exactly the indexes of this process. Returns the step to take after a complete rewrite.</summary>
    public static async Task<Func<Task>> BeginBuildAsync(RedisStore store, RecordType type, CancellationToken cancellationToken)
    {
        await store.Storage.EnsureAsync(type.Layout, store: true, cancellationToken).ConfigureAwait(false);
        var labels = type.Options.Indexes.Values.Select(index => index.Label).ToList();
        var mark = Guid.NewGuid().ToString("N");
        var begun = await ChangeAsync((_, entries) => labels.Select(
            label => Array.Find(entries, entry => LabelIn(entry) == label) ?? $"{label}?{mark}")).ConfigureAwait(false);
        // If another mark has appeared, some writers were allowed to ignore the index in the meantime.
        return () => ChangeAsync((number, entries) => entries.Select(entry => begun[number].Contains(entry) ? LabelIn(entry) : entry));

        Task<string[][]> ChangeAsync(Func<int, string[], IEnumerable<string>> change)
            => Task.WhenAll(type.Layout.Tags.Select((tag, number) => ((IMarkStore)store).TransactAsync(work: null, async raw =>
            {
                var tx = (Transaction)raw;
                var before = (await tx.ReadCatalogAsync(type, tag).ConfigureAwait(false))._entries;
                var after = change(number, before).ToArray();
                if (!after.SequenceEqual(before))
                {
                    var text = string.Join(' ', after);
                    tx.Write(KeyOf(type, tag), text == type.Layout.FirstIndexes ? null : Encoding.UTF8.GetBytes(text), timeToLive: null);
                }
                return after;
            }, options: null, cancellationToken)));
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
        foreach (var label in _entries.Select(LabelIn).Except(type.Options.Indexes.Values.Select(index => index.Label)))
        {
            throw new InvalidOperationException($"Nothing was written, because this process does not declare the index '{label}' of "
                + $"'{type.Name}'. Declare it, or remove it by calling IRedisStore.RewriteAsync in this process.");
        }
    }

    private static string LabelIn(string entry) => entry.Split('?')[0];
}
