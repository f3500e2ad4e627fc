using System.Diagnostics.CodeAnalysis;
using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Distributes entries to a limited number of workers. If entries are ordered, only the first entry of each key is handled or retried.
/// Later entries with the same key are parked until the first one is finished.
/// </summary>
[SuppressMessage("Design", "CA1001:Types that own disposable fields should be disposable",
    Justification = "A semaphore whose AvailableWaitHandle is never used has nothing to dispose.")]
internal sealed class Dispatcher(
    GroupContext group, InFlightEntries inFlight, EventProcessor processor, Acknowledger acknowledger, RetrySchedule retries)
{
    // This limit stops the reader while the workers are busy, so that the reader is at most one batch ahead.
    private readonly Channel<InFlightEntry> _ready = Channel.CreateBounded<InFlightEntry>(group.Options.BatchSize);
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Queue<InFlightEntry>> _parked = new(StringComparer.Ordinal);
    private readonly SemaphoreSlim _parkingRoom = new(group.Options.MaxWaitingInOrder);

    /// <summary>
    /// Adds entries, and waits while the queue is full. If the call is cancelled, the remaining entries stay in flight until the consumer
    /// stops and releases them.
    /// </summary>
    public async Task AddAsync(List<InFlightEntry> entries, CancellationToken cancellationToken)
    {
        foreach (var entry in entries)
        {
            await AddAsync(entry, cancellationToken).ConfigureAwait(false);
        }
    }

    public async ValueTask AddAsync(InFlightEntry entry, CancellationToken cancellationToken)
    {
        if (!group.IsOrdered || entry.HasTurn || await IsItsTurnAsync(entry, cancellationToken).ConfigureAwait(false))
        {
            await _ready.Writer.WriteAsync(entry, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Ends the turn of an entry that is no longer in flight, and queues the next entry with the same key.</summary>
    public ValueTask EndTurnAsync(InFlightEntry entry, CancellationToken cancellationToken)
        => Next(entry) is { } next ? AddAsync(next, cancellationToken) : ValueTask.CompletedTask;

    /// <summary>Marks the queue as complete. The workers finish the entries that they have started, and then end.</summary>
    public void Complete() => _ready.Writer.TryComplete();

    /// <summary>Runs the workers until <see cref="Complete"/> is called.</summary>
    /// <param name="stopping">A token that, when cancelled, stops the workers from taking more entries. These entries stay in
    /// flight.</param>
    /// <param name="drained">A token that cancels the running handlers.</param>
    public Task RunAsync(CancellationToken stopping, CancellationToken drained)
        => Task.WhenAll(Enumerable.Range(0, group.Options.MaxConcurrency).Select(_ => WorkAsync(stopping, drained)));

    private async Task WorkAsync(CancellationToken stopping, CancellationToken drained)
    {
        // Unlike Task.Yield, this also leaves the synchronization context of the caller.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        await foreach (var entry in _ready.Reader.ReadAllAsync(CancellationToken.None).ConfigureAwait(false))
        {
            InFlightEntry? next = entry;
            while (next is not null && !stopping.IsCancellationRequested)
            {
                var waiting = group.Handlers.WaitAsync(stopping);
                await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (!waiting.IsCompletedSuccessfully)
                {
                    break;
                }
                try
                {
                    next = await HandleAsync(next, drained).ConfigureAwait(false);
                }
                finally
                {
                    group.Handlers.Release();
                }
            }
        }
    }

    /// <summary>
    /// Handles one entry. Returns the next entry with the same key, or null if there is none or if this entry must be retried first.
    /// </summary>
    private async ValueTask<InFlightEntry?> HandleAsync(InFlightEntry entry, CancellationToken drained)
    {
        var outcome = EntryOutcome.Failed;
        try
        {
            entry.HasStarted = true;
            inFlight.EndWait(entry);
            outcome = await processor.ProcessAsync(entry, drained).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // The worker must continue with other entries.
            group.Logger.LogError(e, "Unexpected failure while handling entry {EntryId} of {Stream}.", entry.Id, group.Stream);
        }
        switch (outcome)
        {
            case EntryOutcome.Handled or EntryOutcome.Skipped:
                await acknowledger.AddAsync(entry).ConfigureAwait(false);
                return Next(entry);
            case EntryOutcome.Failed:
                return retries.Add(entry) ? null : Next(entry);
            case EntryOutcome.Cancelled:
                // The consumer is stopping. The entry stays pending in Redis until another instance claims it.
                return null;
            default:
                inFlight.Remove(entry);
                return Next(entry);
        }
    }

    private async Task<bool> IsItsTurnAsync(InFlightEntry entry, CancellationToken cancellationToken)
    {
        entry.Key ??= processor.KeyOf(entry);
        if (entry.Key is null)
        {
            return true;
        }
        await _parkingRoom.WaitAsync(cancellationToken).ConfigureAwait(false);
        lock (_lock)
        {
            if (_parked.TryGetValue(entry.Key, out var parked))
            {
                parked.Enqueue(entry);
                return false;
            }
            _parked.Add(entry.Key, new Queue<InFlightEntry>(0));
            entry.HasTurn = true;
        }
        _parkingRoom.Release();
        return true;
    }

    private InFlightEntry? Next(InFlightEntry entry)
    {
        if (!entry.HasTurn)
        {
            return null;
        }
        entry.HasTurn = false;
        InFlightEntry? next;
        lock (_lock)
        {
            if (!_parked[entry.Key!].TryDequeue(out next))
            {
                _parked.Remove(entry.Key!);
                return null;
            }
            next.HasTurn = true;
        }
        _parkingRoom.Release();
        return next;
    }
}

/// <summary>
/// An entry that this instance has received but not finished. It is being handled, or is waiting for a handler, a retry or an
/// acknowledgement.
/// </summary>
internal sealed class InFlightEntry(StreamEntryReply delivered, DedicatedConnection? verifiedBy, long touchedAt)
{
    private int _scheduled;

    public string Id { get; } = delivered.Id;

    /// <summary>
    /// Gets the event id; null if the entry has none. After a failover, another event can have the same entry id, so both ids are compared.
    /// </summary>
    public RedisValue EventId { get; } = StreamFields.Find(delivered.Fields, StreamFields.RawEventId);

    /// <summary>
    /// Gets or sets the connection to the server on which the entry is known to exist; null if this has not been verified.
    /// </summary>
    public DedicatedConnection? VerifiedBy { get; set; } = verifiedBy;

    /// <summary>Gets or sets whether the handler was skipped because a failover had lost the event.</summary>
    public bool WasLost { get; set; }

    /// <summary>Gets or sets the last entry of the batch in which this entry was read; null if the entry was claimed or retried.</summary>
    public InFlightEntry? LastOfBatch { get; set; }

    /// <summary>Gets or sets the durability check that a whole batch shares. Only the last entry of the batch stores it.</summary>
    public (Task<bool> Result, long StartedAt)? BatchConfirmation { get; set; }

    public NameValueEntry[] Fields { get; set; } = delivered.Fields;

    public DeliveryCount Count { get; set; } = new(delivered.DeliveryCount);

    /// <summary>Gets or sets the reason for which the group has given up; null if it has not, or if another process gave up.</summary>
    public string? GiveUpReason { get; set; }

    /// <summary>Gets or sets whether a transaction has failed in a way that may still have acknowledged the entry.</summary>
    public bool MayBeAcknowledged { get; set; }

    /// <summary>Gets or sets the time when the entry's idle time in Redis was last zero, as a timestamp of the clock.</summary>
    public long TouchedAt { get; set; } = touchedAt;

    /// <summary>Gets or sets the decoded event; null before it is decoded.</summary>
    public object? Value { get; set; }

    /// <summary>Gets or sets the ordering key; null if the entry is not ordered.</summary>
    public string? Key { get; set; }

    /// <summary>Gets or sets the exception that prevented the entry from getting its ordering key.</summary>
    public Exception? KeyFailure { get; set; }

    /// <summary>Gets or sets whether this is the first unfinished entry of its key, which may be handled now.</summary>
    public bool HasTurn { get; set; }

    /// <summary>Gets or sets whether the handler was called in this delivery.</summary>
    public bool HasStarted { get; set; }

    /// <summary>
    /// Gets or sets the size of the entry in bytes while it waits for a handler; otherwise 0. Guarded by the lock in
    /// <see cref="InFlightEntries"/>.
    /// </summary>
    public long WaitingBytes { get; set; }

    /// <summary>Gets when the retry is due, as a timestamp of the clock.</summary>
    public long RetryAt { get; private set; }

    public bool IsScheduled => Volatile.Read(ref _scheduled) == 1;

    public void Schedule(long retryAt)
    {
        RetryAt = retryAt;
        LastOfBatch = null;
        Volatile.Write(ref _scheduled, 1);
    }

    /// <summary>
    /// Ends the wait for the retry. After each call to <see cref="Schedule"/>, only one caller gets true and can retry the entry.
    /// </summary>
    public bool TryUnschedule() => Interlocked.CompareExchange(ref _scheduled, 0, 1) == 1;

    /// <summary>
    /// Returns the event id that handlers see. If the entry has no event id, the id consists of the stream and the entry id.
    /// </summary>
    public RedisValue EventIdIn(string stream) => EventId.IsNull ? $"{stream}:{Id}" : EventId;

    /// <summary>
    /// Returns whether a reply contains the same event. After a failover, the new primary can give the entry id to another event.
    /// </summary>
    public bool Is(StreamEntryReply reply) => EventId == StreamFields.Find(reply.Fields, StreamFields.RawEventId);

    /// <summary>Updates the entry for its next delivery.</summary>
    public void Redeliver(StreamEntryReply reply, long touchedAt)
    {
        // Retried entries come through the shared connection, which may lead to a different server.
        VerifiedBy = null;
        Fields = reply.Fields;
        Count = new(reply.DeliveryCount);
        TouchedAt = touchedAt;
        HasStarted = false;
    }
}

/// <summary>The entries that this instance has received and not finished yet.</summary>
internal sealed class InFlightEntries(TimeProvider clock)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, InFlightEntry> _entries = new(StringComparer.Ordinal);
    private readonly ReadSize _readSize = new();
    private TaskCompletionSource _hasRoom = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _waitingBytes;

    /// <summary>
    /// Waits until the entries that are waiting for a handler use less than half of <see cref="ReadSize.MaxBytes"/>. Do not call this
    /// method before a retry. The waiting entries may depend on the retried entry, because they have the same ordering key.
    /// </summary>
    public async Task WaitForRoomAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            Task hasRoom;
            lock (_lock)
            {
                if (_waitingBytes < ReadSize.MaxBytes / 2)
                {
                    return;
                }
                hasRoom = _hasRoom.Task;
            }
            await hasRoom.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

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
            if (_waitingBytes < ReadSize.MaxBytes / 2 && !_hasRoom.Task.IsCompleted)
            {
                _hasRoom.SetResult();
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
            if (_waitingBytes >= ReadSize.MaxBytes / 2 && _hasRoom.Task.IsCompleted)
            {
                _hasRoom = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            }
        }
        return added;
    }

    public void Remove(params IEnumerable<InFlightEntry> entries)
    {
        lock (_lock)
        {
            foreach (var entry in entries)
            {
                EndWait(entry);
                if (_entries.TryGetValue(entry.Id, out var current) && ReferenceEquals(current, entry))
                {
                    _entries.Remove(entry.Id);
                }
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
