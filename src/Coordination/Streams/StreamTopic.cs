using System.Text.Json.Serialization.Metadata;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Describes a stream and its events: the key in Redis, and the name, schema version and JSON contract of the event.</summary>
/// <typeparam name="T">The event type. Its JSON contract must describe an object.</typeparam>
/// <remarks>
/// <para>
/// Each property of the event becomes a field of the stream entry, with the property's JSON name. Strings are stored unchanged, and other
/// values as JSON, so that they are readable in <c>redis-cli</c>. Consumers receive the same object as after a round trip through
/// <see cref="System.Text.Json.JsonSerializer"/>.
/// </para>
/// <para>
/// Instances are immutable and safe for concurrent use.
/// </para>
/// </remarks>
public sealed class StreamTopic<T>
    where T : class
{
    private readonly EventEncoding _encoding;
    private readonly Dictionary<int, Func<NameValueEntry[], T>> _earlier;
    private readonly Func<T, string?>? _keyOf;

    /// <summary>Initializes a topic with a single stream.</summary>
    /// <param name="key">The key of the stream in Redis.</param>
    /// <param name="eventType">The name of the event, which is stored with each entry.</param>
    /// <param name="schemaVersion">
    /// The schema version of the event, starting at 1. Increase it when existing consumers cannot read the new schema. New consumers read
    /// older events with <see cref="Upcasting"/>.
    /// </param>
    /// <param name="json">The JSON contract of the event, usually source-generated.</param>
    /// <exception cref="ArgumentException">
    /// A name is empty, the version is below 1, the JSON contract describes an array, or a property has the name of a metadata field such
    /// as <c>event_id</c>.
    /// </exception>
    public StreamTopic(string key, string eventType, int schemaVersion, JsonTypeInfo<T> json)
        : this(StreamPart.Whole(key), eventType, schemaVersion, new EventEncoding(eventType, json), [], null, null)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(key);
        ArgumentOutOfRangeException.ThrowIfLessThan(schemaVersion, 1);
    }

    private StreamTopic(StreamPart part, string eventType, int schemaVersion, EventEncoding encoding,
        Dictionary<int, Func<NameValueEntry[], T>> earlier, StreamPartitions? partitions, Func<T, string?>? keyOf)
    {
        Part = part;
        EventType = eventType;
        SchemaVersion = schemaVersion;
        _encoding = encoding;
        _earlier = earlier;
        Partitions = partitions;
        _keyOf = keyOf;
        AllPartitions = IsPartitioned
            ? [.. Enumerable.Range(0, partitions!.Count).Select(number => new StreamTopic<T>(
                new StreamPart($"{Key}:{partitions.TagOf(number)}", Key, number), eventType, schemaVersion, encoding, earlier, partitions,
                keyOf))]
            : [this];
    }

    /// <summary>
    /// Gets the key of the stream in Redis. If the topic has several partitions, this key stores their number, and each partition has its
    /// own stream: <c>KEY:{NAME:3}</c>.
    /// </summary>
    public string Key => Part.Key;

    /// <summary>Gets the key of the stream for entries that could not be handled: <c>KEY:dead</c>.</summary>
    /// <exception cref="InvalidOperationException">
    /// The topic has several partitions, each with its own dead letters.
    /// </exception>
    public string DeadLetterKey => IsPartitioned
        ? throw new InvalidOperationException($"'{Key}' has {AllPartitions.Count} partitions, each with its own dead letters.")
        : StreamKeys.DeadLettersOf(Key);

    /// <summary>Gets the partitioning of the topic. The value is null if <see cref="Partitioned"/> was not called.</summary>
    public StreamPartitions? Partitions { get; }

    /// <summary>Gets the number of this partition. The value is null if this object is the whole topic.</summary>
    public int? PartitionNumber => Part.Number;

    /// <summary>Gets the partitions, ordered by number. Without partitions, the list contains only this topic.</summary>
    public IReadOnlyList<StreamTopic<T>> AllPartitions { get; }

    /// <summary>Gets the name of the event.</summary>
    public string EventType { get; }

    /// <summary>Gets the schema version that producers write.</summary>
    public int SchemaVersion { get; }

    /// <summary>
    /// Returns a copy of the topic that is divided into partitions. A consumer group then handles events with the same key in order, even
    /// if it has several instances.
    /// </summary>
    /// <param name="partitions">The name and number of the partitions. You cannot change them while the topic contains events.</param>
    /// <param name="key">
    /// A function that returns the key of an event, such as an order id. Events with the same key go to the same partition. Events without
    /// a key (null) are distributed across all partitions, in no particular order.
    /// </param>
    /// <exception cref="ArgumentException">The topic's key contains a brace, or this topic is already a partition.</exception>
    public StreamTopic<T> Partitioned(StreamPartitions partitions, Func<T, string?> key)
    {
        ArgumentNullException.ThrowIfNull(partitions);
        ArgumentNullException.ThrowIfNull(key);
        if (PartitionNumber is not null)
        {
            throw new ArgumentException($"'{Key}' is already a partition. Call this method on the whole topic instead.", nameof(partitions));
        }
        if (partitions.Count > 1 && Key.AsSpan().ContainsAny('{', '}'))
        {
            throw new ArgumentException(
                $"The key '{Key}' must not contain braces, because the keys of its partitions have a hash tag.", nameof(partitions));
        }
        return new StreamTopic<T>(Part, EventType, SchemaVersion, _encoding, _earlier, partitions, key);
    }

    /// <summary>Returns the partition with the given number.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The topic has no partition with this number.</exception>
    public StreamTopic<T> Partition(int number)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(number);
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(number, AllPartitions.Count);
        return AllPartitions[number];
    }

    /// <summary>
    /// Returns the partition for events with the given key. If a script changes data and appends the event, the keys of this data need the
    /// same hash tag; see <see cref="StreamPartitions.TagOf(string)"/>.
    /// </summary>
    public StreamTopic<T> Partition(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return IsPartitioned ? AllPartitions[Partitions!.NumberOf(key)] : this;
    }

    /// <summary>
    /// Returns a copy of the topic that can also read an earlier schema version of the event. You need this for events that are already
    /// stored, and during a rolling upgrade, when old instances still append events.
    /// </summary>
    /// <typeparam name="TEarlier">The event type of the earlier version.</typeparam>
    /// <param name="earlier">
    /// A topic with the earlier version. The new topic can also read all versions that this topic can read. The key is ignored.
    /// </param>
    /// <param name="upcast">
    /// A function that converts an event from the earlier version. If the function throws an exception, the entry becomes a dead letter.
    /// </param>
    /// <returns>A topic that reads all these versions, and writes <see cref="SchemaVersion"/>.</returns>
    /// <exception cref="ArgumentException">
    /// <paramref name="earlier"/> has a different event name, a version that is not earlier, or a version that this topic already reads.
    /// </exception>
    public StreamTopic<T> Upcasting<TEarlier>(StreamTopic<TEarlier> earlier, Func<TEarlier, T> upcast)
        where TEarlier : class
    {
        ArgumentNullException.ThrowIfNull(earlier);
        ArgumentNullException.ThrowIfNull(upcast);
        if (earlier.EventType != EventType)
        {
            throw new ArgumentException($"'{earlier.EventType}' is not an earlier version of '{EventType}'.", nameof(earlier));
        }
        var versions = new Dictionary<int, Func<NameValueEntry[], T>>(_earlier);
        foreach (var version in earlier.ReadableVersions)
        {
            if (version >= SchemaVersion || !versions.TryAdd(version, fields => Upcast(earlier, upcast, fields)))
            {
                throw new ArgumentException($"'{EventType}' already reads version {version}, or this version is not below {SchemaVersion}.",
                    nameof(earlier));
            }
        }
        return new StreamTopic<T>(Part, EventType, SchemaVersion, _encoding, versions, Partitions, _keyOf);
    }

    /// <summary>Gets whether this object is a whole topic with several partitions.</summary>
    internal bool IsPartitioned => Partitions is { Count: > 1 } && PartitionNumber is null;

    internal StreamPart Part { get; }

    /// <summary>Returns the partition key of an event, or null if it has none.</summary>
    internal string? KeyOf(T value) => _keyOf?.Invoke(value);

    /// <summary>Returns the partition that the event belongs to, or this topic if it has no partitions.</summary>
    internal StreamTopic<T> PartitionOf(T value, string eventId) => IsPartitioned ? Partition(KeyOf(value) ?? eventId) : this;

    internal IEnumerable<int> ReadableVersions => [SchemaVersion, .. _earlier.Keys];

    /// <summary>Adds alternating names and values to <paramref name="fields"/>.</summary>
    internal void Encode(T value, List<RedisValue> fields) => _encoding.Encode(value, fields);

    /// <exception cref="StreamDecodeException">The entry is not an event of this topic.</exception>
    internal T Decode(NameValueEntry[] fields)
    {
        if (StreamFields.Find(fields, StreamFields.RawEventType) is { IsNull: false } type && type != EventType)
        {
            throw new StreamDecodeException($"unknown event type '{type}'");
        }
        var version = StreamFields.Find(fields, StreamFields.RawSchemaVersion);
        if (version == SchemaVersion)
        {
            return (T)_encoding.Decode(fields);
        }
        var isNumber = version.TryParse(out int number);
        return isNumber && _earlier.TryGetValue(number, out var decode)
            ? decode(fields)
            : throw new StreamDecodeException(version.IsNull
                ? $"the entry has no field '{StreamFields.SchemaVersion}', so it was not written by a {nameof(StreamProducer)}"
                : $"unknown schema version '{version}' of '{EventType}'")
            {
                IsNewerVersion = isNumber && number > SchemaVersion,
            };
    }

    private static T Upcast<TEarlier>(StreamTopic<TEarlier> earlier, Func<TEarlier, T> upcast, NameValueEntry[] fields)
        where TEarlier : class
    {
        var old = earlier.Decode(fields);
        try
        {
            return upcast(old) ?? throw new InvalidOperationException("the function returned null");
        }
        catch (Exception e)
        {
            throw new StreamDecodeException($"'{earlier.EventType}' of version {earlier.SchemaVersion} cannot be upcast: {e.Message}");
        }
    }
}

/// <summary>Identifies a stream in metrics and spans.</summary>
/// <param name="Key">The key of the stream.</param>
/// <param name="Topic">The key of the topic. Without partitions, it equals <paramref name="Key"/>.</param>
/// <param name="Number">The number of the partition, or null if the topic has no partitions.</param>
internal sealed record StreamPart(string Key, string Topic, int? Number)
{
    public static StreamPart Whole(string key) => new(key, key, null);
}

/// <summary>
/// Builds the Redis keys that belong to a stream. Group names and event ids are escaped, because they can contain colons, which separate
/// the parts of a key.
/// </summary>
internal static class StreamKeys
{
    /// <summary>The stream for entries that could not be handled.</summary>
    public static string DeadLettersOf(string stream) => $"{stream}:dead";

    /// <summary>The key that exists if the group has already handled the event.</summary>
    public static string InboxOf(string stream, string group, string eventId)
        => $"{stream}:inbox:{Escape(group)}:{Escape(eventId)}";

    /// <summary>The key that exists while a running instance of the group has a handler for an event type.</summary>
    public static string HandlerOf(string stream, string group, string eventName) => $"{stream}:handler:{Escape(group)}:{eventName}";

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
    public static string PartitionLockOf(string topic, string group, string tag) => $"partition_lock:{topic}:{Escape(group)}:{tag}";

    /// <summary>The schedule of a stream: a sorted set of event ids with their due times, and a hash with the events.</summary>
    public static RedisKey[] ScheduleOf(string stream) => [$"{stream}:schedule", $"{stream}:scheduled"];

    /// <summary>The pub/sub channel that wakes consumers when a new event is due before all other scheduled events.</summary>
    public static string ScheduleChannelOf(string stream) => $"stream-schedule:{stream}";

    private static string Escape(string name)
        => name.Replace("%", "%25", StringComparison.Ordinal).Replace(":", "%3A", StringComparison.Ordinal);
}
