using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>An entry that a group has not finished yet.</summary>
internal sealed class OpenEntry(StoredEntry entry, long epoch)
{
    public StoredEntry Entry => entry;

    public long Epoch => epoch;

    /// <summary>Gets or sets the ordering key, which the first consumer determines.</summary>
    public Lazy<string?>? OrderingKey { get; set; }

    /// <summary>Gets or sets a value indicating whether a consumer has received the entry.</summary>
    public bool IsPending { get; set; }

    public bool IsRunning { get; set; }

    public bool WasHandled { get; set; }

    public DateTimeOffset RetryAt { get; set; }

    /// <summary>Gets or sets the number of failures of the handler or, after giving up, of the give-up handler.</summary>
    public int Failures { get; set; }

    public (string Reason, Exception Cause, long Deliveries)? GivenUp { get; set; }

    public long Deliveries => GivenUp?.Deliveries ?? Failures + (WasHandled ? 2 : 1);
}

/// <summary>Decides which consumer gets which entry. Use it only under the lock of <see cref="MemoryState"/>.</summary>
internal sealed class StoredGroup(MemoryState state, StoredStream stream, string name)
{
    private int _turn;

    public string Name => name;

    public long Epoch { get; set; }

    public bool IsPaused { get; set; }

    /// <summary>Gets the unfinished entries, oldest first.</summary>
    public List<OpenEntry> Open { get; } = [];

    public List<MemoryConsumer> Consumers { get; } = [];

    public bool IsReading => !IsPaused && Consumers.Exists(consumer => consumer.IsReading);

    // Every entry that can start does so at once, unless the host of its consumer is still starting.
    public bool IsBusy => Consumers.Exists(consumer => consumer.Running > 0 || consumer.IsStarting);

    public IEnumerable<DateTimeOffset> Deadlines => IsReading ? Open.Select(open => open.RetryAt).Where(at => at > state.Now) : [];

    public void Add(StoredEntry entry)
    {
        if ((entry.OnlyFor ?? name) == name)
        {
            Open.Add(new(entry, Epoch));
        }
    }

    public void StartAt(StartPosition from)
    {
        Open.Clear();
        stream.Entries.FindAll(entry => from != StartPosition.End
            && StreamEntryId.Parse(entry.Id).CompareTo(StreamEntryId.Parse(from.AfterId)) > 0).ForEach(Add);
    }

    public void StartDueWork()
    {
        if (Open.Count == 0 || !IsReading)
        {
            return;
        }
        // A shared stream also carries event types that this group does not handle.
        Open.RemoveAll(open => !Consumers.Exists(consumer => consumer.RouteOf(open.Entry) is not null));
        HashSet<string> keysInUse = [];
        foreach (var open in Open)
        {
            var free = Consumers.FindAll(consumer => consumer.IsReading && consumer.HasRoom(Consumers.Sum(other => other.Running)));
            if (free.Count == 0)
            {
                return;
            }
            free.RemoveAll(consumer => consumer.RouteOf(open.Entry) is null);
            var key = Consumers.First(consumer => consumer.RouteOf(open.Entry) is not null).OrderingKeyOf(open);
            if ((key is null || keysInUse.Add(key)) && !open.IsRunning && open.RetryAt <= state.Now && free.Count > 0)
            {
                free[_turn++ % free.Count].Start(this, open);
            }
        }
    }
}
