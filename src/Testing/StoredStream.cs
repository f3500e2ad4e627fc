using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Testing;

/// <summary>An entry of a stream.</summary>
/// <param name="Id">The id, which is unique only in its partition.</param>
/// <param name="Key">The key that the partition would have in Redis.</param>
/// <param name="Fields">The encoded event. Each delivery decodes it, so tests notice types that JSON cannot restore.</param>
/// <param name="OnlyFor">The group whose dead letter was requeued; null for an entry that all groups get.</param>
internal sealed record StoredEntry(string Id, string Key, NameValueEntry[] Fields, string? OnlyFor)
{
    public string EventName { get; } = StreamFields.Find(Fields, StreamFields.RawEventType)!;

    public string FairnessKey { get; } = StreamFields.Find(Fields, StreamFields.RawFairnessKey).ToString();
}

/// <summary>A stream with all its partitions. Nothing is trimmed. Use it only under the lock of <see cref="MemoryState"/>.</summary>
internal sealed class StoredStream(MemoryState state, string name)
{
    private readonly Dictionary<string, (long Time, long Sequence)> _lastIds = [];

    public string Name => name;

    public List<StoredEntry> Entries { get; } = [];

    /// <summary>Gets the timers, ordered by time and then, as in Redis, by name.</summary>
    public List<(string Name, DateTimeOffset DueAt, string Key, NameValueEntry[] Fields)> Timers { get; } = [];

    public SortedDictionary<string, StoredGroup> Groups { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets the epoch of each group that was restarted or deleted.</summary>
    public Dictionary<string, long> Epochs { get; } = [];

    public List<(DeadLetter Letter, StoredEntry Entry)> DeadLetters { get; } = [];

    public IEnumerable<string> Busy => Groups.Values.Where(group => group.IsBusy).Select(group => $"the group {group.Name} of {name}");

    public IEnumerable<DateTimeOffset> Deadlines
        => Groups.Values.SelectMany(group => group.Deadlines).Concat(Timers.Take(FiresTimers ? 1 : 0).Select(timer => timer.DueAt));

    // In production, the consumers publish the due events, even if their group is paused.
    private bool FiresTimers => Groups.Values.Any(group => group.HasReader);

    /// <summary>Returns an id that is higher than those of all earlier dead letters.</summary>
    public string NextDeadLetterId() => NextId("dead");

    public string Append(string key, NameValueEntry[] fields, string? onlyFor = null)
    {
        Entries.Add(new(NextId(key), key, fields, onlyFor));
        Deliver(Entries[^1]);
        return Entries[^1].Id;
    }

    public void Deliver(StoredEntry entry)
    {
        foreach (var group in Groups.Values)
        {
            group.Add(entry);
        }
    }

    public void Schedule(string timer, DateTimeOffset dueAt, string key, NameValueEntry[] fields)
    {
        Unschedule(timer);
        var previous = Timers.FindLastIndex(
            other => other.DueAt < dueAt || (other.DueAt == dueAt && string.CompareOrdinal(other.Name, timer) < 0));
        Timers.Insert(previous + 1, (timer, dueAt, key, fields));
    }

    public void Unschedule(string timer) => Timers.RemoveAll(other => other.Name == timer);

    /// <returns>true if the group was created; false if it already exists.</returns>
    public bool CreateGroup(string group, StartPosition from)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        var isNew = Groups.TryAdd(group, new StoredGroup(state, this, group));
        if (isNew)
        {
            Groups[group].StartAt(from);
        }
        return isNew;
    }

    public void StartDueWork()
    {
        while (Timers is [var first, ..] && first.DueAt <= state.Now && FiresTimers)
        {
            Timers.RemoveAt(0);
            Append(first.Key, first.Fields);
        }
        foreach (var group in Groups.Values)
        {
            group.StartDueWork();
        }
    }

    private string NextId(string key)
    {
        var now = state.Now.ToUnixTimeMilliseconds();
        var last = _lastIds.GetValueOrDefault(key);
        var next = now > last.Time ? (Time: now, Sequence: 0) : (last.Time, Sequence: last.Sequence + 1);
        _lastIds[key] = next;
        return $"{next.Time}-{next.Sequence}";
    }
}
