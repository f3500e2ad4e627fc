using System.Text;

namespace AspireRedis.Coordination;

/// <summary>
/// Lists the indexes that every process must update when it writes a record of one type in one partition. Immutable.
/// </summary>
/// <remarks>
/// The catalog starts with the indexes declared by the first process that wrote the type; see
/// <see cref="PartitionLayout.FirstIndexes"/>. Only <see cref="IRedisStore.RewriteAsync"/> changes the catalog. It
/// stores the result in a key that commits check. While an index is being built, its label is followed by a question
/// mark and a random build id.
/// </remarks>
internal sealed class IndexCatalog(RecordType type, StoredValue stored)
{
    /// <summary>Gets the label of each index, followed by a build id while the index is being built.</summary>
    public string[] Entries { get; } = Parse(type, stored);

    /// <summary>
    /// Returns the catalog's key. It has the same prefix as the type's locks, so that one command can check it together
    /// with a record's lock.
    /// </summary>
    public static string KeyOf(RecordType type, string tag) => $"lock:{type.Name}:{tag}:indexes";

    public bool IsBuilt(RecordIndex index) => Entries.Contains(index.Label);

    public void ThrowIfNotBuilt(RecordIndex index)
    {
        if (!IsBuilt(index))
        {
            throw new InvalidOperationException(
                $"The index '{index.Name}' may lack records of '{type.Name}', because they were written without "
                + "it. Call IRedisStore.RewriteAsync to build it, and repair any unreadable records that it "
                + "reports.");
        }
    }

    public void ThrowIfAnyIsUnknown()
    {
        if (UnknownLabels().FirstOrDefault() is { } label)
        {
            throw UnknownIndex(label);
        }
    }

    /// <summary>Returns the entries that make all writers update exactly the indexes of this process.</summary>
    /// <exception cref="InvalidOperationException">This process neither declares nor removes an existing index.</exception>
    public string[] BeginBuild(string mark)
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
            var existing = Array.Find(Entries, entry => LabelIn(entry) == index.Label);
            entries.Add(existing ?? $"{index.Label}?{mark}");
        }

        return [.. entries];
    }

    /// <summary>Returns the entries after a complete rewrite.</summary>
    /// <remarks>
    /// An index whose build id has changed stays unfinished, because writers may have ignored it in the meantime.
    /// </remarks>
    public string[] FinishBuild(string[] begun)
        => Array.ConvertAll(Entries, entry => begun.Contains(entry) ? LabelIn(entry) : entry);

    private static string[] Parse(RecordType type, StoredValue stored)
    {
        var text = stored.Value is { } bytes ? Encoding.UTF8.GetString(bytes.Span) : type.Layout.FirstIndexes;
        return text.Split(' ', StringSplitOptions.RemoveEmptyEntries);
    }

    private static string LabelIn(string entry) => entry.Split('?')[0];

    private IEnumerable<string> UnknownLabels()
    {
        var declared = type.Options.Indexes.Values.Select(index => index.Label);
        return Entries.Select(LabelIn).Except(declared);
    }

    private InvalidOperationException UnknownIndex(string label) => new(
        $"Nothing was written, because this process does not declare the index '{label}' of '{type.Name}'. "
        + "Declare it, or declare RemoveIndex and call IRedisStore.RewriteAsync.");
}
