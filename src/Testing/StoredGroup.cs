using AspireRedis.Coordination;
using AspireRedis.Coordination.Streams.Consuming;

namespace AspireRedis.Testing;

/// <summary>An entry that a group has not finished yet.</summary>
internal sealed class OpenEntry(StoredEntry entry, long epoch)
{
    public StoredEntry Entry => entry;

    public long Epoch => epoch;

    /// <summary>Gets or sets the fairness key. It is empty if neither the publisher nor a consumer has determined it.</summary>
    public string FairnessKey { get; set; } = entry.FairnessKey;

    /// <summary>Gets or sets the consumer that has read the entry; null while any consumer may read it.</summary>
    public MemoryConsumer? Reader { get; set; }

    /// <summary>
    /// Gets or sets a number that orders the reads of a group; 0 if no consumer has ever read the entry.
    /// </summary>
    public long ReadNumber { get; set; }

    /// <summary>Gets or sets the ordering key, which the reader determines.</summary>
    public Lazy<string?>? OrderingKey { get; set; }

    public bool IsPending => ReadNumber > 0 || IsRunning;

    public bool IsRunning { get; set; }

    public bool WasHandled { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether an earlier delivery may have left marks; see <c>Delivery.IsRepeated</c>.
    /// </summary>
    public bool IsRepeated { get; set; } = entry.OnlyFor is not null;

    /// <summary>Gets or sets the marks that the acknowledgement lets expire; null if the event has none.</summary>
    public MarkKeys? Marks { get; set; }

    public DateTimeOffset RetryAt { get; set; }

    public EntryAttempts Attempts { get; set; } = EntryAttempts.First;

    /// <summary>
    /// Gets or sets the number of attempts that failed because of <see cref="InMemoryRedis.FailAfterEachWrite"/>.
    /// </summary>
    public int ProvokedFaults { get; set; }

    public GiveUpReason? GivenUp => Attempts.GivenUp;

    public long Deliveries => GivenUp?.Deliveries ?? Attempts.Counted + (WasHandled ? 1 : 0);

    /// <summary>
    /// Takes the entry from its reader. Until it is read again, later entries with the same key overtake it.
    /// </summary>
    public void Release(DateTimeOffset readableAt)
    {
        Reader = null;
        RetryAt = readableAt;
    }
}

/// <summary>Decides which consumer gets which entry. Use it only under the lock of <see cref="MemoryState"/>.</summary>
/// <remarks>
/// As in production, order and the limits on reading apply only to the entries that one consumer has from one
/// partition.
/// </remarks>
internal sealed class StoredGroup(MemoryState state, StoredStream stream, string name)
{
    private long _reads;

    public string Name => name;

    public long Epoch => stream.Epochs.GetValueOrDefault(name);

    public bool IsPaused { get; set; }

    /// <summary>Gets or sets the time until which a handler has asked the whole group to wait.</summary>
    public DateTimeOffset HeldUntil { get; set; }

    public KeyTurns Keys { get; } = new(state);

    /// <summary>Gets the unfinished entries, oldest first.</summary>
    public List<OpenEntry> Open { get; } = [];

    public List<MemoryConsumer> Consumers { get; } = [];

    /// <summary>
    /// Gets the event types of stopped consumers, and the times until which the other consumers must not skip them.
    /// </summary>
    public Dictionary<string, DateTimeOffset> FormerTypes { get; } = [];

    public bool HasReader => Consumers.Exists(consumer => consumer.IsReading);

    // Every entry that can start does so at once, unless the host of its consumer is still starting.
    public bool IsBusy
        => Consumers.Exists(consumer => consumer.IsStarting || consumer.Running.Any(work => !work.IsAsleep));

    public IEnumerable<DateTimeOffset> Deadlines
    {
        get
        {
            var handlerDeadlines = Consumers
                .SelectMany(consumer => consumer.Running)
                .SelectMany(work => work.Deadlines);
            if (!HasReader || IsPaused)
            {
                return handlerDeadlines;
            }

            var waits = Open
                .SelectMany(open => new[] { open.RetryAt, HeldUntil, Keys.HeldUntil(open.FairnessKey) })
                .Where(deadline => deadline > state.Now);
            return handlerDeadlines.Concat(waits);
        }
    }

    /// <summary>Makes other events wait as long as an entry.</summary>
    public void Hold(OpenEntry open, RetryScope scope)
    {
        if (scope == RetryScope.FairnessKey)
        {
            Keys.Hold(open.FairnessKey, open.RetryAt);
        }

        if (scope == RetryScope.Group && open.RetryAt > HeldUntil)
        {
            HeldUntil = open.RetryAt;
        }

        if (scope != RetryScope.Event)
        {
            // The hold covers this entry too, so that resuming ends both waits.
            open.RetryAt = state.Now;
        }
    }

    /// <summary>Ends a hold. If the group was paused, also makes all its retries due.</summary>
    public void Resume()
    {
        HeldUntil = default;
        if (!IsPaused)
        {
            return;
        }

        IsPaused = false;
        foreach (var open in Open.Where(open => open.IsPending))
        {
            open.RetryAt = default;
        }
    }

    public void Add(StoredEntry entry)
    {
        if (entry.OnlyFor is null || entry.OnlyFor == name)
        {
            Open.Add(new OpenEntry(entry, Epoch));
        }
    }

    public void StartAt(StartPosition from)
    {
        Open.Clear();
        if (from == StartPosition.End)
        {
            return;
        }

        var after = StreamEntryId.Parse(from.AfterId);
        foreach (var entry in stream.Entries)
        {
            if (StreamEntryId.Parse(entry.Id).CompareTo(after) > 0)
            {
                Add(entry);
            }
        }
    }

    /// <summary>
    /// Returns true if an instance of the group has a handler for an event type, or recently had one.
    /// </summary>
    public bool Handles(StoredEntry entry)
    {
        return Consumers.Exists(consumer => consumer.RouteOf(entry) is not null)
            || FormerTypes.GetValueOrDefault(entry.EventName) > state.Now;
    }

    public void StartDueWork()
    {
        if (Open.Count == 0 || IsPaused || !HasReader || HeldUntil > state.Now)
        {
            return;
        }

        if (Consumers.Exists(consumer => consumer.IsReading && consumer.IsFair))
        {
            Keys.StartDueWork(this);
            return;
        }

        Read();
        var backlogs = Open
            .Where(open => open.Reader is { IsReading: true })
            .OrderBy(open => open.ReadNumber)
            .GroupBy(open => (Reader: open.Reader!, open.Entry.Key));

        // Production has no order between backlogs. The newest goes first, so that a program that relies on such an
        // order fails.
        foreach (var backlog in backlogs.Reverse())
        {
            Start(backlog.Key.Reader, backlog);
        }
    }

    private void Start(MemoryConsumer reader, IEnumerable<OpenEntry> backlog)
    {
        HashSet<string> keysInUse = [];
        foreach (var open in backlog)
        {
            var running = Consumers.Sum(consumer => consumer.Running.Count);
            if (!reader.HasRoom(running))
            {
                return;
            }

            var hasTurn = reader.OrderingKeyOf(open) is not { } key || keysInUse.Add(key);
            if (!hasTurn || open.IsRunning || open.RetryAt > state.Now)
            {
                continue;
            }

            if (reader.BatchRouteOf(open) is not { } route)
            {
                reader.Start(this, open);
            }
            else if (!backlog.Any(other => other.IsRunning && reader.BatchRouteOf(other) == route))
            {
                reader.StartBatch(this, NextBatch(reader, route, backlog));
            }
        }
    }

    /// <summary>
    /// Returns the entries for a batch handler. As in production, those with the same key follow each other.
    /// </summary>
    private static List<OpenEntry> NextBatch(MemoryConsumer reader, EventRoute route, IEnumerable<OpenEntry> backlog)
    {
        return backlog
            .GroupBy(open => (object?)reader.OrderingKeyOf(open) ?? open)
            .SelectMany(sameKey => sameKey.TakeWhile(open => reader.BatchRouteOf(open) == route))
            .Take(reader.Options.MaxBatchedEvents)
            .ToList();
    }

    /// <summary>Gives each unread entry to the next consumer that has room for it.</summary>
    private void Read()
    {
        List<Backlog> backlogs = [];
        foreach (var open in Open.Where(open => open.Reader is not null))
        {
            BacklogOf(open.Reader!, open).Count++;
        }

        var readers = Consumers.FindAll(consumer => consumer.IsReading);
        foreach (var open in Open.Where(open => open.Reader is null && open.RetryAt <= state.Now))
        {
            var next = CandidatesFor(open)
                .FirstOrDefault(reader => reader.IsReading && BacklogOf(reader, open).HasRoom);
            if (next is null)
            {
                continue;
            }

            _reads++;
            open.Reader = next;
            open.ReadNumber = _reads;
            open.OrderingKey = null;
            BacklogOf(next, open).Count++;
        }

        IEnumerable<MemoryConsumer> CandidatesFor(OpenEntry open)
        {
            // A partition changes its reader only when that reader has no entries left.
            var current = backlogs.Find(backlog => backlog.Key == open.Entry.Key && backlog.Reader.IsPartitioned);
            if (current is not null)
            {
                return [current.Reader];
            }

            // Otherwise, the readers take turns.
            var first = (int)(_reads % readers.Count);
            return readers.Skip(first).Concat(readers.Take(first));
        }

        Backlog BacklogOf(MemoryConsumer reader, OpenEntry open)
        {
            var found = backlogs.Find(backlog => backlog.Reader == reader && backlog.Key == open.Entry.Key);
            if (found is null)
            {
                found = new Backlog(reader, open.Entry.Key);
                backlogs.Add(found);
            }

            return found;
        }
    }

    /// <summary>Counts the entries that one consumer has read from one partition.</summary>
    private sealed record Backlog(MemoryConsumer Reader, string Key)
    {
        public int Count { get; set; }

        public bool HasRoom => Count < Reader.Options.MaxPending;
    }
}
