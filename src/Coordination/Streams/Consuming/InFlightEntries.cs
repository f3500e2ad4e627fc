using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>The entries that this instance has received and not finished yet.</summary>
internal sealed class InFlightEntries(TimeProvider clock, int maxCount)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, InFlightEntry> _entries = new(StringComparer.Ordinal);
    private readonly ReadSize _readSize = new();
    private TaskCompletionSource? _roomMade;
    private long _waitingBytes;

    private bool HasRoom => ReadSize.HasRoom(_waitingBytes, _entries.Count, maxCount);

    /// <summary>
    /// Waits while there are too many entries, or those that are waiting for a handler use half of <see cref="ReadSize.MaxBytes"/>. Do not
    /// call this method before a retry, because only the retry may make room.
    /// </summary>
    public Task WaitForRoomAsync(CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            return HasRoom ? Task.CompletedTask
                : (_roomMade ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task.WaitAsync(cancellationToken);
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

    /// <summary>Stops counting the size of an entry, because its handler is starting or the entry was removed.</summary>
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
    /// Call this method for a whole batch before any of its entries waits for a handler. Only added entries are refreshed in Redis, so
    /// other instances would claim the rest.
    /// </remarks>
    /// <param name="replies">The delivered entries.</param>
    /// <param name="verifiedBy">The value for <see cref="InFlightEntry.VerifiedBy"/>.</param>
    public List<InFlightEntry> Add(StreamEntryReply[] replies, DedicatedConnection? verifiedBy = null)
    {
        var added = new List<InFlightEntry>(replies.Length);
        var now = clock.GetTimestamp();
        lock (_lock)
        {
            foreach (var reply in replies)
            {
                if (!_entries.TryGetValue(reply.Id, out var entry) || !entry.Is(reply))
                {
                    // If another entry had this id, it was lost in a failover. Its handler may still be running.
                    _entries[reply.Id] = entry = new InFlightEntry(reply, verifiedBy, now);
                }
                else if (entry.TryUnschedule())
                {
                    // The entry was waiting for its retry, but was claimed before the delay had ended. Treat this delivery as the retry.
                    entry.Redeliver(reply, now);
                }
                else
                {
                    continue;
                }
                entry.WaitingBytes = ReadSize.Measure(entry.Fields);
                _waitingBytes += entry.WaitingBytes;
                added.Add(entry);
            }
            if (verifiedBy is not null)
            {
                added.ForEach(entry => entry.LastOfBatch = added[^1]);
            }
            _readSize.Learn(added.Sum(e => e.WaitingBytes), added.Count);
        }
        return added;
    }

    public void Remove(params IEnumerable<InFlightEntry> entries)
    {
        lock (_lock)
        {
            foreach (var entry in entries)
            {
                if (_entries.TryGetValue(entry.Id, out var current) && ReferenceEquals(current, entry))
                {
                    _entries.Remove(entry.Id);
                }
                EndWait(entry);
            }
        }
    }

    /// <summary>Returns the ids that are not in flight.</summary>
    public RedisValue[] Except(string[] ids)
    {
        lock (_lock)
        {
            return [.. ids.Where(id => !_entries.ContainsKey(id)).Select(id => (RedisValue)id)];
        }
    }

    public InFlightEntry[] Snapshot()
    {
        lock (_lock)
        {
            return [.. _entries.Values];
        }
    }
}
