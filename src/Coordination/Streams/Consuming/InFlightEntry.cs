using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Specifies what an entry in flight is waiting for.</summary>
internal enum EntryState
{
    /// <summary>The entry waits for a worker, or for an earlier entry with its ordering key. A shutdown releases it.</summary>
    Queued,

    /// <summary>A worker is delivering the entry.</summary>
    Running,

    /// <summary>The entry waits until <see cref="InFlightEntry.RetryAt"/>.</summary>
    WaitingForRetry,

    /// <summary>The consumer is claiming the entry for its retry.</summary>
    Claiming,

    /// <summary>The entry waits for its acknowledgement.</summary>
    Handled,

    /// <summary>The stream no longer has the event, so no handler was called. Another event may get its entry id.</summary>
    Lost,
}

/// <summary>An entry that this instance has received but not finished. One part of the consumer owns it at a time.</summary>
internal sealed class InFlightEntry(StreamEntryReply delivered, DedicatedConnection? verifiedBy, long touchedAt)
{
    private volatile EntryState _state;

    public string Id { get; } = delivered.Id;

    /// <summary>Gets the event id; null if the entry has none.</summary>
    public RedisValue EventId { get; } = StreamFields.Find(delivered.Fields, StreamFields.RawEventId);

    public EntryState State
    {
        get => _state;
        set => _state = value;
    }

    public EntryAttempts Attempts { get; set; } = delivered.Attempts ?? EntryAttempts.First;

    /// <summary>Gets the fields; empty while the entry is unloaded.</summary>
    public NameValueEntry[] Fields { get; private set; } = delivered.Fields;

    /// <summary>Gets or sets the decoded event; null before it is decoded.</summary>
    public object? Value { get; set; }

    /// <summary>
    /// Gets or sets the state that the entry shares with the new entries in the same Redis reply; null after its first
    /// delivery.
    /// </summary>
    public FirstRead? FirstRead { get; set; }

    /// <summary>Gets or sets the connection to the server that is known to have the entry; null if there is none.</summary>
    public DedicatedConnection? VerifiedBy { get; set; } = verifiedBy;

    /// <summary>
    /// Gets or sets the keys that record the handler's commits; null if there are none. The acknowledgement sets their
    /// expiry.
    /// </summary>
    public MarkKeys? Marks { get; set; }

    /// <summary>Gets or sets the timestamp at which the entry's idle time in Redis was last zero.</summary>
    public long TouchedAt { get; set; } = touchedAt;

    /// <summary>Gets the timestamp at which the retry is due.</summary>
    public long RetryAt { get; private set; }

    /// <summary>
    /// Gets or sets the ordering key while the entry is in <see cref="OrderingQueues"/>; otherwise, null.
    /// </summary>
    public string? OrderingKey { get; set; }

    /// <summary>Gets or sets the exception of the function that returns the ordering key.</summary>
    public Exception? KeyFailure { get; set; }

    /// <summary>Gets or sets a value indicating whether the entry was in a batch. It is then retried by itself.</summary>
    public bool WasInBatch { get; set; }

    /// <summary>Gets or sets the size that <see cref="InFlightEntries"/> counts for the entry, under its lock.</summary>
    public long WaitingBytes { get; set; }

    /// <summary>Gets or sets the fairness key of the entry's queue; null if the group has no fairness key.</summary>
    public string? FairnessKey { get; set; }

    /// <summary>Gets or sets the callback for <see cref="EndWaitForPermit"/>.</summary>
    public Action? OnPermit { get; set; }

    public bool IsLoaded => Fields.Length > 0;

    public string? EventName => Field(StreamFields.RawEventType);

    /// <summary>Gets a value indicating whether this is a retry, a takeover or a requeue.</summary>
    public bool IsRepeated => FirstRead is null || !Field(StreamFields.RawOnlyFor).IsNull;

    public RedisValue Field(RedisValue name) => StreamFields.Find(Fields, name);

    /// <summary>Returns the event id that handlers see. For an entry without one, it is made from the entry id.</summary>
    public RedisValue EventIdIn(string stream) => EventId.IsNull ? $"{stream}:{Id}" : EventId;

    /// <summary>Returns whether a reply has the same event. After a failover, another event can have this entry id.</summary>
    public bool Is(StreamEntryReply reply) => EventId == StreamFields.Find(reply.Fields, StreamFields.RawEventId);

    /// <summary>
    /// Reports that the entry has a permit of its group, or no longer needs one. Later calls do nothing.
    /// </summary>
    public void EndWaitForPermit()
    {
        var onPermit = OnPermit;
        OnPermit = null;
        onPermit?.Invoke();
    }

    public void Load(StreamEntryReply reply) => Fields = reply.Fields;

    /// <summary>Frees the memory of the event. Redis still has it.</summary>
    public void Unload()
    {
        Fields = [];
        Value = null;
    }

    public void WaitForRetry(long retryAt)
    {
        Unload();
        RetryAt = retryAt;
        FirstRead = null;
        State = EntryState.WaitingForRetry;
    }

    /// <summary>Ends the wait for the retry. Only one caller gets true, and may then retry the entry.</summary>
    public bool TryBeginRetry()
    {
        var before = Interlocked.CompareExchange(ref _state, EntryState.Claiming, EntryState.WaitingForRetry);
        return before == EntryState.WaitingForRetry;
    }

    /// <summary>Updates the entry for its next delivery.</summary>
    public void Redeliver(StreamEntryReply reply, long touchedAt)
    {
        // Retried entries come through the shared connection, which may lead to a different server.
        VerifiedBy = null;
        Fields = reply.Fields;
        Attempts = Attempts.ContinueWith(reply.Attempts ?? EntryAttempts.First);
        TouchedAt = touchedAt;
        State = EntryState.Queued;
    }
}

/// <summary>The new entries that one read command has returned. They share one durability check.</summary>
/// <param name="last">The entry with the highest id.</param>
internal sealed class FirstRead(InFlightEntry last)
{
    public InFlightEntry Last => last;

    /// <summary>Gets or sets the latest check; null before the first one.</summary>
    public Task<bool>? Confirmation { get; set; }

    /// <summary>Gets or sets the timestamp at which that check began.</summary>
    public long ConfirmedAt { get; set; }
}
