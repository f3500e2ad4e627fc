using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>One operation of a commit, such as writing a key or publishing an event.</summary>
/// <remarks>
/// <c>commit.lua</c> passes any Redis command on; if the command needs a certain type of key, add it to <c>KEY_TYPES</c> there.
/// All writes take effect before the other changes. Only a <see cref="Write"/> is visible to later reads and respects a record's lock,
/// so an operation on a record must write the whole record.
/// </remarks>
/// <param name="Key">The key that the change concerns.</param>
internal closed record Change(string Key)
{
    /// <summary>Gets a value indicating whether the change only passes a deletion on to projections, so a full Redis accepts it.</summary>
    public bool ReportsDeletion { get; init; }

    /// <summary>Replaces a value. A null value deletes it.</summary>
    public sealed record Write(Address Address, StoredValue Stored, TimeSpan? TimeToLive, bool KeepsTimeToLive) : Change(Address.Key);

    /// <summary>Appends an event to a stream, and wakes its consumers.</summary>
    public sealed record Append(string Key, RedisValue[] Fields) : Change(Key);

    /// <summary>Gives a hash a new key and a time to live.</summary>
    public sealed record Move(string Key, string Target, TimeSpan TimeToLive) : Change(Key);

    /// <summary>Starts or replaces a timer of a stream. It is due after <paramref name="Delay"/> if there is one.</summary>
    public sealed record Schedule(string Key, string Timer, RedisValue[] Fields, DateTimeOffset DueAt, TimeSpan? Delay)
        : Change(Key);

    /// <summary>Cancels a timer of a stream.</summary>
    public sealed record Unschedule(string Key, string Timer) : Change(Key);

    /// <summary>Adds an entry to an index or, if the score is null, removes it.</summary>
    public sealed record Index(string Key, string Id, double? Score) : Change(Key);

    /// <summary>Broadcasts a channel message.</summary>
    public sealed record Broadcast(ChannelType Channel, byte[] Payload) : Change(Channel.Channel.ToString());

    /// <summary>Sets the time to live of a key.</summary>
    public sealed record Expire(string Key, TimeSpan TimeToLive) : Change(Key);
}
