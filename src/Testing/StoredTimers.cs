using System.Collections;
using StackExchange.Redis;

namespace AspireRedis.Testing;

/// <summary>A scheduled event. The key is that of its partition.</summary>
internal sealed record StoredTimer(string Name, DateTimeOffset DueAt, string Key, NameValueEntry[] Fields);

/// <summary>The timers of a stream, ordered by time and then, as in Redis, by name.</summary>
internal sealed class StoredTimers : IReadOnlyCollection<StoredTimer>
{
    private readonly Dictionary<string, StoredTimer> _byName = [];
    private readonly RankedSet<StoredTimer> _timers = new(Comparer<StoredTimer>.Create(Compare));

    public int Count => _timers.Count;

    /// <summary>Gets the timer that fires first; null if there is none.</summary>
    public StoredTimer? Next => Count > 0 ? _timers[0] : null;

    /// <summary>Adds a timer, or replaces the one with the same name.</summary>
    public void Set(StoredTimer timer)
    {
        Remove(timer.Name);
        _byName.Add(timer.Name, timer);
        _timers.Add(timer);
    }

    public void Remove(string name)
    {
        if (_byName.Remove(name, out var timer))
        {
            _timers.Remove(timer);
        }
    }

    public int CountDue(DateTimeOffset now) => _timers.CountBefore(new StoredTimer(Name: "", now.AddTicks(1), Key: "", Fields: []));

    public IEnumerator<StoredTimer> GetEnumerator() => _timers.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    private static int Compare(StoredTimer left, StoredTimer right)
    {
        if (left.DueAt != right.DueAt)
        {
            return left.DueAt.CompareTo(right.DueAt);
        }

        return string.CompareOrdinal(left.Name, right.Name);
    }
}
