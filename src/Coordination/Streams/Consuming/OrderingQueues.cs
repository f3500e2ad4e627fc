namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Gives the turn to the first entry of each ordering key, and parks the others. Safe for concurrent use.</summary>
internal sealed class OrderingQueues
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Queue<InFlightEntry>> _parked = new(StringComparer.Ordinal);

    /// <summary>Returns true if the entry gets the turn for its key; false if it was parked.</summary>
    public bool TryTakeTurn(InFlightEntry entry, string key)
    {
        entry.OrderingKey = key;
        lock (_lock)
        {
            if (_parked.TryGetValue(key, out var parked))
            {
                parked.Enqueue(entry);
                return false;
            }

            _parked.Add(key, new Queue<InFlightEntry>(0));
            return true;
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
            }

            return next;
        }
    }

    /// <summary>Returns the first entries that are parked behind an entry. They stay parked.</summary>
    public List<InFlightEntry> Behind(InFlightEntry entry, int maxCount)
    {
        lock (_lock)
        {
            return entry.OrderingKey is { } key ? [.. _parked[key].Take(maxCount)] : [];
        }
    }
}
