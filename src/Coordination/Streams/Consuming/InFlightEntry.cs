using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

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

    /// <summary>Gets or sets whether Redis has missed the last change of <see cref="Count"/>.</summary>
    public bool IsCountUnsaved { get; set; }

    /// <summary>Gets or sets the number of deliveries in this instance that an outage has interrupted.</summary>
    public int Interruptions { get; set; }

    /// <summary>Gets or sets the delay that the handler has asked for with a <see cref="RetryLaterException"/>.</summary>
    public TimeSpan RequestedDelay { get; set; }

    /// <summary>Gets or sets the exception that has ended the current delivery, until it is stored for operators.</summary>
    public Exception? Failure { get; set; }

    /// <summary>Gets or sets why the group has given up; null if it has not, or if another process gave up.</summary>
    public (string Reason, Exception? Cause)? GivenUp { get; set; }

    /// <summary>Gets or sets the marks that the acknowledgement lets expire; null if the event has none.</summary>
    public MarkKeys? Marks { get; set; }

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

    /// <summary>Gets or sets whether the entry has been passed to a batch handler. Any further delivery contains only this entry.</summary>
    public bool WasInBatch { get; set; }

    /// <summary>Gets or sets whether this delivery has begun, so that it is not released when the consumer stops.</summary>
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
        Count = new(IsCountUnsaved && !new DeliveryCount(reply.DeliveryCount).IsGivenUp ? Count.Value + 1 : reply.DeliveryCount);
        TouchedAt = touchedAt;
        HasStarted = false;
    }
}
