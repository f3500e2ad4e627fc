using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>One partition of an index. Use it only under the lock of <see cref="MemoryState"/>.</summary>
internal sealed class StoredIndex
{
    private readonly Dictionary<string, IndexEntry> _byId = [];
    private readonly RankedSet<IndexEntry> _entries = new(IndexEntry.Order);

    public void Set(string id, double score)
    {
        Remove(id);
        var entry = new IndexEntry(score, id);
        _byId.Add(id, entry);
        _entries.Add(entry);
    }

    public void Remove(string id)
    {
        if (_byId.Remove(id, out var entry))
        {
            _entries.Remove(entry);
        }
    }

    public long Count(ScoreRange range, IReadOnlySet<string> exceptIds)
    {
        var inRange = Math.Max(0, CountBelow(range.Before) - CountBelow(range.From));
        var excepted = exceptIds.Count(id => _byId.TryGetValue(id, out var entry) && range.Contains(entry.Score));
        return inRange - excepted;
    }

    public IndexEntry[] List(ScoreRange range, IndexEntry? after, int count, bool descending)
    {
        var start = CountBelow(range.From);
        var end = CountBelow(range.Before);
        if (after is not null && descending)
        {
            end = Math.Min(end, _entries.CountBefore(after));
        }
        else if (after is not null)
        {
            start = Math.Max(start, _entries.CountUpTo(after));
        }

        var page = new IndexEntry[Math.Clamp(end - start, 0, count)];
        for (var i = 0; i < page.Length; i++)
        {
            page[i] = _entries[descending ? end - 1 - i : start + i];
        }

        return page;
    }

    private int CountBelow(double score) => _entries.CountBefore(new IndexEntry(score, Id: ""));
}
