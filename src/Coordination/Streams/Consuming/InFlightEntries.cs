using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>The entries that this instance has received and not finished yet. Safe for concurrent use.</summary>
internal sealed class InFlightEntries(TimeProvider clock, int maxCount)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, InFlightEntry> _entries = new(StringComparer.Ordinal);
    private readonly ReadSize _readSize = new();
    private TaskCompletionSource? _roomMade;
    private long _waitingBytes;

    /// <summary>Gets or sets a callback for each removed entry. It runs under the lock, so it must not block.</summary>
    public Action<InFlightEntry>? OnRemoved { get; set; }

    private bool HasRoom => ReadSize.HasRoom(_waitingBytes, _entries.Count, maxCount);

    /// <summary>Waits while there are too many entries, or while those that wait for a handler are too large.</summary>
    /// <remarks>Do not call this method before a retry, because room may become free only after that retry.</remarks>
    public Task WaitForRoomAsync(CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            if (HasRoom)
            {
                return Task.CompletedTask;
            }

            _roomMade ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            return _roomMade.Task.WaitAsync(cancellationToken);
        }
    }

    /// <inheritdoc cref="ReadSize.LargestEntry"/>
    public void Expect(long largestEntry) => _readSize.LargestEntry = largestEntry;

    /// <summary>Returns the number of entries to read next, at most <paramref name="max"/>.</summary>
    public int CountToRead(int max)
    {
        lock (_lock)
        {
            return _readSize.CountToRead(max, ReadSize.MaxBytes - _waitingBytes);
        }
    }

    /// <summary>Stops counting the size of an entry, because it no longer waits for a handler.</summary>
    public void EndWait(InFlightEntry entry)
    {
        lock (_lock)
        {
            _waitingBytes -= entry.WaitingBytes;
            entry.WaitingBytes = 0;
            if (_roomMade is not null && HasRoom)
            {
                _roomMade.SetResult();
                _roomMade = null;
            }
        }
    }

    /// <summary>Adds entries that are not in flight yet, and returns them.</summary>
    /// <remarks>
    /// Add all entries of a Redis reply before you dispatch the first one, because dispatching can wait. Only added
    /// entries have their idle time reset, so other instances would claim the rest.
    /// </remarks>
    /// <param name="replies">The delivered entries.</param>
    /// <param name="readFrom">The dedicated connection that has delivered them; null for the shared one.</param>
    /// <param name="isFair">
    /// true if they come from the queues of fairness keys, where Redis schedules all retries.
    /// </param>
    public List<InFlightEntry> Add(
        StreamEntryReply[] replies,
        DedicatedConnection? readFrom = null,
        bool isFair = false)
    {
        var added = new List<InFlightEntry>(replies.Length);
        var now = clock.GetTimestamp();
        var bytes = 0L;
        lock (_lock)
        {
            foreach (var reply in replies)
            {
                if (TryAdd(reply, readFrom, now, isFair) is { } entry)
                {
                    entry.WaitingBytes = ReadSize.Measure(entry.Fields);
                    bytes += entry.WaitingBytes;
                    added.Add(entry);
                }
            }

            _waitingBytes += bytes;
            _readSize.Learn(bytes, added.Count);
        }

        if (readFrom is not null && added.Count > 0)
        {
            ShareFirstRead(added, isFair);
        }

        return added;
    }

    public void Remove(params IEnumerable<InFlightEntry> entries)
    {
        lock (_lock)
        {
            foreach (var entry in entries)
            {
                if (_entries.GetValueOrDefault(entry.Id) == entry)
                {
                    _entries.Remove(entry.Id);
                }

                EndWait(entry);
                OnRemoved?.Invoke(entry);
            }
        }
    }

    /// <summary>Returns the ids that are not in flight.</summary>
    public RedisValue[] Except(string[] ids)
    {
        lock (_lock)
        {
            return [.. ids.Where(id => !_entries.ContainsKey(id))];
        }
    }

    public InFlightEntry[] Snapshot()
    {
        lock (_lock)
        {
            return [.. _entries.Values];
        }
    }

    private static void ShareFirstRead(List<InFlightEntry> entries, bool isFair)
    {
        // Entries with fairness keys do not arrive in the order of their ids.
        var last = isFair ? entries.MaxBy(entry => StreamEntryId.Parse(entry.Id))! : entries[^1];
        var read = new FirstRead(last);
        foreach (var entry in entries)
        {
            // Only an entry without earlier attempts refers to the object EntryAttempts.First.
            var isNew = ReferenceEquals(entry.Attempts, EntryAttempts.First);
            entry.FirstRead = isNew ? read : null;
        }
    }

    /// <summary>Returns the entry to dispatch; null if it is already queued or running.</summary>
    private InFlightEntry? TryAdd(StreamEntryReply reply, DedicatedConnection? readFrom, long now, bool isFair)
    {
        if (!_entries.TryGetValue(reply.Id, out var entry) || !entry.Is(reply))
        {
            // If another entry had this id, it was lost in a failover. Its handler may still be running.
            entry = new InFlightEntry(reply, readFrom, now);
            _entries[reply.Id] = entry;
            return entry;
        }

        if (isFair || !entry.TryBeginRetry())
        {
            return null;
        }

        // The entry was claimed before its delay had ended. This delivery is the retry.
        entry.Redeliver(reply, now);
        return entry;
    }
}
