using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Lets only the first entry of each ordering key run: it has the turn. The others are parked in a queue. Safe for
/// concurrent use.
/// </summary>
/// <remarks>
/// If the first entry fails or is slow, the waiting entries keep only their ids in memory. Otherwise, they would reach
/// the memory limit at which the consumer stops reading.
/// </remarks>
internal sealed class OrderingQueues(GroupContext group, InFlightEntries inFlight)
{
    private const long MaxParkedBytes = ReadSize.MaxBytes / 4;

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Queue<InFlightEntry>> _parked = new(StringComparer.Ordinal);
    private long _parkedBytes;

    /// <summary>Returns true if the entry gets the turn for its key; false if it was parked.</summary>
    public bool TryTakeTurn(InFlightEntry entry, string key)
    {
        entry.OrderingKey = key;
        lock (_lock)
        {
            if (!_parked.TryGetValue(key, out var parked))
            {
                _parked.Add(key, new Queue<InFlightEntry>(0));
                return true;
            }

            parked.Enqueue(entry);
            _parkedBytes += entry.WaitingBytes;
            if (_parkedBytes > MaxParkedBytes)
            {
                Unload(entry);
            }

            return false;
        }
    }

    /// <summary>Passes the turn from a finished entry to the next one with its key. Returns null if there is none.</summary>
    public InFlightEntry? PassTurn(InFlightEntry entry)
    {
        if (entry.OrderingKey is not { } key)
        {
            return null;
        }

        entry.OrderingKey = null;
        lock (_lock)
        {
            if (!_parked[key].TryDequeue(out var next))
            {
                _parked.Remove(key);
                return null;
            }

            _parkedBytes -= next.WaitingBytes;
            return next;
        }
    }

    /// <summary>Returns the first entries that are parked behind an entry. They stay parked.</summary>
    public List<InFlightEntry> Behind(InFlightEntry entry, int maxCount)
    {
        if (entry.OrderingKey is not { } key)
        {
            return [];
        }

        lock (_lock)
        {
            return [.. _parked[key].Take(maxCount)];
        }
    }

    /// <summary>Frees the memory of the entries that are parked behind an entry.</summary>
    public void UnloadBehind(InFlightEntry entry)
    {
        lock (_lock)
        {
            foreach (var parked in Behind(entry, int.MaxValue))
            {
                if (parked.IsLoaded)
                {
                    Unload(parked);
                }
            }
        }
    }

    /// <summary>Loads an entry that has got its turn, and the next ones. If this fails, a retry claims the entry.</summary>
    public async Task LoadAsync(InFlightEntry entry, CancellationToken stopping)
    {
        var count = inFlight.CountToRead(group.Options.MaxBatchedEvents);
        var following = Behind(entry, count - 1);
        List<InFlightEntry> entries = [entry, .. following.Where(parked => !parked.IsLoaded)];
        try
        {
            var found = await group.Deployment.RunAsync(group.Stream, ReadAsync, repeatable: true, stopping)
                .ConfigureAwait(false);
            foreach (var (unloaded, range) in entries.Zip(found))
            {
                if (StreamEntryReply.From(range) is [var reply] && unloaded.Is(reply))
                {
                    unloaded.Load(reply);
                }
            }
        }
        catch (Exception e)
        {
            group.Logger.LogDebug(e, "Entry {EntryId} of {Stream} could not be loaded yet.", entry.Id, group.Stream);
        }

        Task<StreamEntry[][]> ReadAsync(IDatabase database)
        {
            var reads = entries.Select(
                next => database.StreamRangeAsync(group.Stream, next.Id, next.Id, flags: CommandFlags.DemandMaster));
            return Task.WhenAll(reads);
        }
    }

    private void Unload(InFlightEntry parked)
    {
        _parkedBytes -= parked.WaitingBytes;
        parked.Unload();
        inFlight.EndWait(parked);
    }
}
