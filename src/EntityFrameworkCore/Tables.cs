using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

// EF Core's proxies need entity classes that are public and not sealed. Times are numbers, because databases and
// applications disagree on how to map a date. No column is named CreatedAt, because applications add that to all tables.

/// <summary>A row of the outbox: an event or a timer that is not in Redis yet. Not safe for concurrent use.</summary>
public class OutboxEvent
{
    /// <summary>Gets the position in the outbox, which the database generates.</summary>
    public long Id { get; private set; }

    /// <summary>Gets the name of the outbox. Several outboxes can share the table.</summary>
    public string Outbox { get; internal set; } = "";

    /// <summary>Gets the Redis key of the stream or its partition.</summary>
    public string Stream { get; internal set; } = "";

    /// <summary>Gets a hash of the stream and the ordering key or timer key; null if there is no such key.</summary>
    public long? KeyHash { get; internal set; }

    /// <summary>Gets the encoded event. Its format is not a public contract.</summary>
    public string Content { get; internal set; } = "";

    /// <summary>Gets the time when the event was added to its context, in Unix milliseconds.</summary>
    public long EnqueuedAt { get; internal set; }

    /// <summary>Gets the time of the next attempt, in Unix milliseconds; null unless an attempt has failed.</summary>
    public long? RetryAt { get; private set; }

    /// <summary>Gets the reason why the last attempt failed; null if none has.</summary>
    public string? Error { get; private set; }

    internal static long Hash(string stream, string key)
        => BinaryPrimitives.ReadInt64LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes($"{stream}\n{key}")));
}

/// <summary>
/// A row that a transaction inserts, so that other transactions with the same key must wait until it ends.
/// </summary>
public class OutboxLock
{
    /// <summary>Gets the <see cref="OutboxEvent.KeyHash"/> that is locked.</summary>
    public long Id { get; private set; }
}

/// <summary>
/// A row of the inbox, which records the final commit of a handler, a job, a step or a request. Not safe for concurrent use.
/// </summary>
public class InboxMark
{
    /// <summary>
    /// Gets a hash that identifies the work: an event in one generation of a group, an occurrence of a job, one visit
    /// of a step or its undo, or a caller's idempotency key. A restart of a group begins a new generation.
    /// </summary>
    public Guid Id { get; internal set; }

    /// <summary>Gets a random id by which a caller recognizes its own commit after a lost reply.</summary>
    public Guid CommitId { get; internal set; }

    /// <summary>Gets the time from which the retention period counts, in Unix milliseconds. A request expires then.</summary>
    public long HandledAt { get; internal set; }

    /// <summary>Gets the result of a step or a request; null for other rows. Its format is not a public contract.</summary>
    public string? Result { get; internal set; }

    // The commit of an IGiveUpHandler gets a different id. Otherwise, the event would look handled if an operator later
    // requeues its dead letter.
    internal static Guid IdOf(string deliveryId, bool isGivingUp = false)
        => new(SHA256.HashData(Encoding.UTF8.GetBytes($"{isGivingUp}:{deliveryId}")).AsSpan(0, 16));
}
