using System.Text.RegularExpressions;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Builds the Redis keys that belong to a stream. Group names and event ids are escaped, because they can contain colons, which separate
/// the parts of a key.
/// </summary>
internal static partial class StreamKeys
{
    /// <summary>
    /// The name of a group in Redis. Each restart gives it a new name, so that an instance that has not noticed the restart can neither
    /// read nor acknowledge an entry of the restarted group.
    /// </summary>
    public static string NameOf(string group, long epoch) => epoch == 0 ? group : $"{group}#{epoch}";

    /// <summary>The name of a group without the suffix that <see cref="NameOf"/> adds.</summary>
    public static string GroupOf(string name) => EpochSuffix().Replace(name, "");

    /// <summary>The stream for entries that could not be handled.</summary>
    public static string DeadLettersOf(string stream) => $"{stream}:dead";

    /// <summary>The hash whose field <c>entries</c> counts the entries that the application has erased.</summary>
    public static string ErasedOf(string stream) => $"{stream}:erased";

    /// <summary>The key that a consumer writes, so that it can wait for the replicas.</summary>
    public static string ConfirmationOf(string stream) => $"{stream}:confirmed";

    /// <summary>The sorted set whose member <c>bytes</c> has the size of the largest recent entry, if there was a large one.</summary>
    public static string LargestOf(string stream) => $"{stream}:largest";

    /// <summary>The key that exists while a running instance of the group has a handler for an event type.</summary>
    public static string HandlerOf(string stream, string group, string eventName)
        => $"{stream}:handler:{Escape(group)}:{eventName}";

    /// <summary>The hash that records a group's <see cref="EventContext.Epoch"/>, and whether it is paused.</summary>
    public static string StateOf(string stream, string group) => $"{stream}:state:{Escape(group)}";

    /// <summary>The hash with the <see cref="Streams.Consuming.EntryAttempts"/> of a group's pending entries, by entry id.</summary>
    /// <param name="stream">The key of the partition.</param>
    /// <param name="name">The name of the group in Redis; see <see cref="NameOf"/>.</param>
    public static string AttemptsOf(string stream, string name) => $"{stream}:attempts:{Escape(name)}";

    /// <summary>The key that exists while a handler has asked its whole group to wait.</summary>
    public static string HoldOf(string stream, string group) => $"{stream}:hold:{Escape(group)}";

    /// <summary>The sorted set with the time before which each fairness key must not start an event.</summary>
    public static string KeyHoldsOf(string stream, string group) => $"{stream}:keys:holds:{Escape(group)}";

    /// <summary>The key that exists while a running instance of the group has a fairness key.</summary>
    public static string FairInstancesOf(string stream, string group) => $"{stream}:keys:active:{Escape(group)}";

    /// <summary>
    /// The keys that are deleted when a group is restarted or deleted: its attempts, and the queues of its fairness
    /// keys.
    /// </summary>
    /// <inheritdoc cref="AttemptsOf" path="/param"/>
    public static RedisKey[] DataOf(string stream, string name)
    {
        string[] queues = ["unfinished", "ready", "running", "delayed", "turns", "sizes"];
        return [AttemptsOf(stream, name), .. queues.Select(queue => $"{stream}:keys:{queue}:{Escape(name)}")];
    }

    /// <summary>The keys of the scripts that include <c>key-queues.lua</c>.</summary>
    public static RedisKey[] QueuesOf(string stream, string group, long epoch)
    {
        return [stream, .. DataOf(stream, NameOf(group, epoch)), KeyHoldsOf(stream, group), LargestOf(stream)];
    }

    /// <summary>The key with the last exception of an entry that waits for its retry. It expires by itself.</summary>
    public static string FailureOf(string stream, string group, string entryId)
        => $"{stream}:failure:{Escape(group)}:{entryId}";

    /// <summary>The keys that record which commits a group has made for an event.</summary>
    /// <param name="name">The name of the stream.</param>
    /// <param name="stream">The key of the event's partition.</param>
    /// <param name="group">The name of the group.</param>
    /// <param name="epoch">The number of times that the group was restarted or deleted.</param>
    /// <param name="eventName">The name of the event's type; null if the entry has none.</param>
    /// <param name="eventId">The id of the event.</param>
    public static MarkKeys MarksOf(
        string name,
        string stream,
        string group,
        long epoch,
        string? eventName,
        string eventId)
    {
        return new(HashTag.Of(stream), $"{name}:{Escape(group)}", $"{epoch}:{Escape(eventName ?? "")}:{eventId}")
        {
            Owner = "events",
            Generation = epoch,
        };
    }

    /// <summary>The hash with the running instances of a group.</summary>
    public static string InstancesOf(string stream, string group) => $"{stream}:instances:{Escape(group)}";

    /// <summary>The hash with the highest fencing token that was used for a partition.</summary>
    public static string FenceOf(string stream, string group) => $"{stream}:fence:{Escape(group)}";

    /// <summary>The hash with the running instances of a group and the partitions that each instance reads.</summary>
    public static string MembersOf(string topic, string group) => $"{topic}:members:{Escape(group)}";

    /// <summary>
    /// The name of the lease that an instance needs to read a partition. The hash tag comes last, because lease names can have a hash tag
    /// only at the end.
    /// </summary>
    public static string PartitionLockOf(string topic, string group, string tag)
        => $"partition_lock:{topic}:{Escape(group)}:{tag}";

    /// <summary>The schedule of a stream: a sorted set of event ids with their due times, and a hash with the events.</summary>
    public static RedisKey[] ScheduleOf(string stream) => [$"{stream}:schedule", $"{stream}:scheduled"];

    /// <summary>The pub/sub channel that wakes the consumers of a stream.</summary>
    public static string ChannelOf(string stream) => $"stream-wake:{stream}";

    private static string Escape(string name)
    {
        return name.Replace("%", "%25", StringComparison.Ordinal).Replace(":", "%3A", StringComparison.Ordinal);
    }

    [GeneratedRegex("#[0-9]+$")]
    private static partial Regex EpochSuffix();
}
