using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Testing;

/// <summary>An entry of a stream.</summary>
/// <param name="Id">The id, which is unique only in its partition.</param>
/// <param name="Key">The key that the partition would have in Redis.</param>
/// <param name="Fields">
/// The encoded event. Each delivery decodes it, so tests notice types that JSON cannot restore.
/// </param>
/// <param name="OnlyFor">The group whose dead letter was requeued; null for an entry that all groups get.</param>
internal sealed record StoredEntry(string Id, string Key, NameValueEntry[] Fields, string? OnlyFor)
{
    public string? EventName { get; } = StreamFields.Find(Fields, StreamFields.RawEventType);

    public string FairnessKey { get; } = StreamFields.Find(Fields, StreamFields.RawFairnessKey).ToString();
}

/// <summary>
/// A stream with all its partitions. Nothing is trimmed. Use it only under the lock of <see cref="MemoryState"/>.
/// </summary>
internal sealed class StoredStream(MemoryState state, string name)
{
    private readonly Dictionary<string, (long Time, long Sequence)> _lastIds = [];

    public string Name => name;

    public List<StoredEntry> Entries { get; } = [];

    public StoredTimers Timers { get; } = new();

    public SortedDictionary<string, StoredGroup> Groups { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets the generation of each group that was restarted or deleted.</summary>
    public Dictionary<string, long> Generations { get; } = [];

    public StoredDeadLetters DeadLetters { get; } = new();

    public IEnumerable<string> Busy => Groups.Values
        .Where(group => group.IsBusy)
        .Select(group => $"the group {group.Name} of {name}");

    public IEnumerable<DateTimeOffset> Deadlines
    {
        get
        {
            var deadlines = Groups.Values.SelectMany(group => group.Deadlines);
            if (FiresTimers && Timers.Next is { } next)
            {
                return deadlines.Append(next.DueAt);
            }

            return deadlines;
        }
    }

    // In production, the consumers publish the due events, even if their group is paused.
    private bool FiresTimers => Groups.Values.Any(group => group.HasReader);

    /// <summary>Returns an id that is higher than those of all earlier dead letters.</summary>
    public string NextDeadLetterId() => NextId("dead");

    public string Append(string key, NameValueEntry[] fields, string? onlyFor = null)
    {
        var entry = new StoredEntry(NextId(key), key, fields, onlyFor);
        Entries.Add(entry);
        Deliver(entry);
        return entry.Id;
    }

    public void Deliver(StoredEntry entry)
    {
        foreach (var group in Groups.Values)
        {
            group.Add(entry);
        }
    }

    /// <returns>true if the group was created; false if it already exists.</returns>
    public bool CreateGroup(string group, StartPosition from)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        if (Groups.ContainsKey(group))
        {
            return false;
        }

        var created = new StoredGroup(state, this, group);
        Groups.Add(group, created);
        created.StartAt(from);
        return true;
    }

    public void StartDueWork()
    {
        while (Timers.Next is { } first && first.DueAt <= state.Now && FiresTimers)
        {
            Timers.Remove(first.Name);
            Append(first.Key, first.Fields);
        }

        foreach (var group in Groups.Values)
        {
            // Each change comes here, and most groups have no work.
            if (group.Open.Count == 0)
            {
                continue;
            }

            group.Open.ReleaseDue();
            group.Consumers.ForEach(consumer => consumer.WakeIfReady());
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
