using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Builds the Redis keys that belong to a stream. Group names and event ids are escaped, because they can contain colons, which separate
/// the parts of a key.
/// </summary>
internal static class StreamKeys
{
    /// <summary>The stream for entries that could not be handled.</summary>
    public static string DeadLettersOf(string stream) => $"{StemOf(stream)}:dead";

    /// <summary>The hash whose field <c>entries</c> counts the entries that the application has erased.</summary>
    public static string ErasedOf(string stream) => $"{StemOf(stream)}:erased";

    /// <summary>The temporary stream that replaces a stream after an erasure; see <c>compact.lua</c>.</summary>
    public static string CopyOf(string stream) => $"{StemOf(stream)}:copy";

    /// <summary>The hash with the retention period of each service that publishes to a stream, for all its partitions.</summary>
    public static string RetentionOf(string streamName) => $"{streamName}:retention";

    /// <summary>The hash that records a group's <see cref="EventContext.Generation"/>, and whether it is paused.</summary>
    public static string StateOf(string stream, string group) => $"{StemOf(stream)}:state:{Escape(group)}";

    /// <summary>The hash with the <see cref="Queue.EntryAttempts"/> of a group's unfinished entries.</summary>
    public static string AttemptsOf(string stream, string group) => $"{StemOf(stream)}:queue:{Escape(group)}:attempts";

    /// <summary>The hash with the texts of the exceptions that the attempts refer to.</summary>
    public static string FailuresOf(string stream, string group) => $"{StemOf(stream)}:queue:{Escape(group)}:failures";

    /// <summary>The hash with the events that each worker of a group has.</summary>
    public static string RunsOf(string stream, string group) => $"{StemOf(stream)}:queue:{Escape(group)}:runs";

    /// <summary>The string with the rows that a SQL outbox has published last. Each rule for a stream allows this kind of key.</summary>
    public static string RelayedRowsOf(string stream, string outbox) => $"{StemOf(stream)}:queue:{Escape(outbox)}:relayed";

    /// <summary>The prefix of the keys that all streams of a group share.</summary>
    public static string PrefixOfGroup(string group) => $"group:{Escape(group)}:";

    /// <summary>The keys that the queue scripts receive. <c>queue-keys.lua</c> describes each one.</summary>
    public static RedisKey[] QueueOf(string stream, string group)
    {
        string[] own =
        [
            "ready", "blocked", "delayed", "unreadable", "formats", "lanes", "turns", "sizes", "attempts", "failures", "large", "runs",
        ];
        string[] shared = ["owners", "slots", "holds", "claims"];
        return
        [
            stream,
            StateOf(stream, group),
            .. own.Select(name => $"{StemOf(stream)}:queue:{Escape(group)}:{name}"),
            .. shared.Select(name => $"{PrefixOfGroup(group)}{HashTag.Of(stream)}:{name}"),
            DeadLettersOf(stream),
            .. ScheduleOf(stream),
            ErasedOf(stream),
        ];
    }

    /// <summary>The schedule of a stream: a sorted set of event ids with their due times, and a hash with the events.</summary>
    public static RedisKey[] ScheduleOf(string stream) => [$"{StemOf(stream)}:schedule", $"{StemOf(stream)}:scheduled"];

    /// <summary>The pub/sub channel that wakes the consumers of a stream.</summary>
    public static string ChannelOf(string stream) => $"stream-wake:{stream}";

    public static string Escape(string name)
    {
        return name
            .Replace("%", "%25", StringComparison.Ordinal)
            .Replace(":", "%3A", StringComparison.Ordinal)
            .Replace("{", "%7B", StringComparison.Ordinal);
    }

    /// <summary>Returns a prefix for keys in the same slot as a stream, even if the stream has no hash tag.</summary>
    private static string StemOf(string stream) => HashTag.IndexIn(stream) >= 0 ? stream : $"{stream}:{HashTag.Of(stream)}";
}
