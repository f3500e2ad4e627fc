using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Puppet.Contending;

/// <summary>Specifies the type of an event in a history.</summary>
public enum HistoryEventKind
{
    /// <summary>A client process is connected to Redis and starts its clients.</summary>
    Started,

    /// <summary>A client is about to try to acquire a lock, or to start a transaction.</summary>
    Invoked,

    /// <summary>The server has added the client to the lock's queue.</summary>
    Queued,

    /// <summary>The client has acquired the lock.</summary>
    Acquired,

    /// <summary>A script ran while holding the lease. The lease has been released.</summary>
    Ran,

    /// <summary>The client did not acquire the lock within its time limit.</summary>
    GaveUp,

    /// <summary>The client cancelled the attempt before it acquired the lock.</summary>
    Cancelled,

    /// <summary>The attempt failed with an exception.</summary>
    Failed,

    /// <summary>The holder checked its lock, and the lock library reported that it is still held.</summary>
    Believes,

    /// <summary>The lock library reported that the lock is lost, either in a notification or when the holder checked.</summary>
    Lost,

    /// <summary>The contender is about to send a write to the protected data.</summary>
    WriteInvoked,

    /// <summary>The store has accepted the write.</summary>
    WriteAccepted,

    /// <summary>The store has rejected the write because of a stale fencing token.</summary>
    WriteRefused,

    /// <summary>The write failed with an exception, but may have been applied.</summary>
    WriteUnknown,

    /// <summary>A transaction has returned. <see cref="HistoryEvent.Detail"/> contains its result.</summary>
    Committed,

    /// <summary>A transaction failed with an exception that promises that nothing was committed.</summary>
    NotCommitted,

    /// <summary>The primary has committed a transaction, but a failover can lose it.</summary>
    NotDurable,

    /// <summary>The holder is about to release the lock, and no longer relies on it.</summary>
    ReleaseInvoked,

    /// <summary>The release call has returned.</summary>
    Released,

    /// <summary>
    /// The process did not run from <see cref="HistoryEvent.From"/> until now, because it was suspended or received no CPU time.
    /// </summary>
    Stalled,

    /// <summary>A connection of the process was down from <see cref="HistoryEvent.From"/> until now.</summary>
    CutOff,

    /// <summary>The test is about to suspend the process with SIGSTOP.</summary>
    Frozen,

    /// <summary>The process was resumed with SIGCONT.</summary>
    Thawed,

    /// <summary>The process was killed.</summary>
    Killed,

    /// <summary>The test is about to inject a fault into Redis.</summary>
    FaultBegan,

    /// <summary>
    /// All Redis nodes are healthy again. If there is a new primary, <see cref="HistoryEvent.Detail"/> contains its name.
    /// </summary>
    Complete,

    /// <summary>Every client process has acquired a lock since the last fault.</summary>
    Settled,

    /// <summary>The test injects no more faults after this event.</summary>
    Calm,

    /// <summary>The test is about to tell the clients not to start new attempts.</summary>
    Stopping,
}

/// <summary>
/// An event in the history of a test. All times are in nanoseconds on the machine's monotonic clock, which is the same for all processes.
/// </summary>
public sealed record HistoryEvent(long At, HistoryEventKind Kind)
{
    /// <summary>Gets the name of the client process, or null for an event that concerns Redis.</summary>
    public string? Process { get; init; }

    /// <summary>Gets the ID of the transaction, or of the attempt to acquire a lock. All its events have the same ID.</summary>
    public string? Attempt { get; init; }

    /// <summary>Gets the name of the lock, or the kind of transaction.</summary>
    public string? Resource { get; init; }

    public long? Token { get; init; }

    /// <summary>Gets the time at which the lock expires, as far as the holder knows, or the time limit of the attempt.</summary>
    public long? Until { get; init; }

    /// <summary>Gets the time at which the process stopped running or lost the connection.</summary>
    public long? From { get; init; }

    /// <summary>Gets the ID of the write, which also appears in the store's log.</summary>
    public string? Write { get; init; }

    /// <summary>Gets the client's name, the description of the fault, or the exception.</summary>
    public string? Detail { get; init; }

    public string ToJson() => JsonSerializer.Serialize(this, HistoryJson.Default.HistoryEvent);

    public static HistoryEvent Parse(string line) => JsonSerializer.Deserialize(line, HistoryJson.Default.HistoryEvent)!;
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, UseStringEnumConverter = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(HistoryEvent))]
[JsonSerializable(typeof(ClientOptions))]
public sealed partial class HistoryJson : JsonSerializerContext;
