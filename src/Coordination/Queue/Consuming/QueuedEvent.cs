using StackExchange.Redis;

namespace AspireRedis.Coordination.Queue;

/// <summary>An entry that the queue has handed out. Immutable.</summary>
/// <param name="Id">The entry id.</param>
/// <param name="Fields">The fields; none if the entry was deleted while it waited.</param>
/// <param name="Lane">A name that is the same for events that must stay in order; empty if the event is unordered.</param>
/// <param name="Attempts">The earlier deliveries.</param>
/// <param name="IsRepeated">true after a retry, a takeover or a requeue. The handler may then have committed already.</param>
internal sealed record QueuedEvent(string Id, NameValueEntry[] Fields, string Lane, EntryAttempts Attempts, bool IsRepeated)
{
    public bool IsDeleted => Fields.Length == 0;

    public string EventIdIn(StreamPart part) => StreamFields.DeriveEventId(part.Key, Id, Fields) ?? Field(StreamFields.RawEventId)!;

    public bool HasHeadersOf(QueuedEvent other) => Field(StreamFields.RawHeaders) == other.Field(StreamFields.RawHeaders);

    public string? Field(RedisValue name) => StreamFields.Find(Fields, name);
}
