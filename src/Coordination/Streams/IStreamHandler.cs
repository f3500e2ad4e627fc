using AspireRedis.Coordination.Streams.Consuming;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Handles the events of a topic.</summary>
/// <typeparam name="T">The event type.</typeparam>
/// <remarks>
/// An event can be delivered more than once, for example after a crash or after the handler has thrown an exception. Make the handler
/// idempotent, or use an <see cref="Inbox"/> to change data in Redis exactly once. If an event can never be handled, throw a
/// <see cref="PermanentFailureException"/>.
/// </remarks>
public interface IStreamHandler<T>
    where T : class
{
    /// <summary>Handles one event. This method may be called concurrently for different events.</summary>
    /// <param name="message">The event.</param>
    /// <param name="cancellationToken">
    /// A token that is cancelled when the handler must stop. This happens when the drain timeout of a stopping host expires, or when
    /// another instance takes over the partition.
    /// </param>
    /// <returns>A value that indicates whether the entry is already acknowledged.</returns>
    Task<HandlerResult> HandleAsync(StreamMessage<T> message, CancellationToken cancellationToken);
}

/// <summary>Specifies whether a handler has already acknowledged the entry.</summary>
public enum HandlerResult
{
    /// <summary>The event is handled. The consumer group acknowledges the entry.</summary>
    Handled = 0,

    /// <summary>The event is handled, and the handler's own script has acknowledged the entry. <see cref="Inbox"/> does this.</summary>
    Acknowledged = 1,
}

/// <summary>An event that is delivered to a handler.</summary>
/// <typeparam name="T">The event type.</typeparam>
/// <param name="Topic">The topic of the event.</param>
/// <param name="Group">The name of the consumer group.</param>
/// <param name="EntryId">The id of the entry in the stream.</param>
/// <param name="EventId">
/// The id of the event, which is the same for every delivery. Use it as the idempotency key for changes outside Redis.
/// </param>
/// <param name="OccurredAt">The time when the event happened, by the producer's clock.</param>
/// <param name="DeliveryCount">The number of deliveries so far, including this one.</param>
/// <param name="Value">The event.</param>
public sealed record StreamMessage<T>(
    StreamTopic<T> Topic, string Group, string EntryId, string EventId, DateTimeOffset OccurredAt, long DeliveryCount, T Value)
    where T : class
{
    /// <summary>Gets the key of the hash that stores the partition's highest fencing token; null if the topic has no partitions.</summary>
    /// <remarks>
    /// Your own scripts can include <c>fencing</c> and call <c>fencing_accepts(key, token)</c> with this key and
    /// <see cref="FencingToken"/>. The function returns false if another instance has taken over the partition. <see cref="Inbox"/>
    /// includes
    /// this check.
    /// </remarks>
    public string? FenceKey => Fence?.Key;

    /// <summary>Gets the fencing token of the instance that handles the event; null if the topic has no partitions.</summary>
    public long? FencingToken => Fence?.Token;

    /// <summary>
    /// Gets a value indicating whether the consumer group has waited until the replicas had the event; see
    /// <see cref="ConsumerGroupOptions.Durability"/>. If false, <see cref="EntryId"/> may belong to another event after a failover.
    /// </summary>
    public bool IsDurable { get; internal init; }

    internal PartitionFence? Fence { get; init; }

    /// <summary>Runs a script. In a topic with partitions, the script first checks that this instance still owns the partition.</summary>
    /// <exception cref="LeaseLostException">Another instance has taken over the partition; the script changed nothing.</exception>
    internal ValueTask<RedisResult> EvaluateAsync(
        DurableWriter writer, RedisScript script, RedisKey[] keys, RedisValue[] arguments, Durability durability,
        CancellationToken cancellationToken)
        => PartitionFence.EvaluateAsync(Fence, script, keys, arguments,
            async (script, keys, arguments) => await writer.EvaluateAsync(script, keys, arguments, durability, cancellationToken)
                .ConfigureAwait(false));
}

/// <summary>
/// The exception that a handler throws to prevent further retries. The entry becomes a dead letter immediately, with the exception message
/// as the reason.
/// </summary>
public class PermanentFailureException : Exception
{
    /// <summary>Initializes the exception.</summary>
    /// <param name="reason">The reason why the event cannot be handled.</param>
    public PermanentFailureException(string reason)
        : base(reason)
    {
    }
}

/// <summary>The exception that is thrown when an entry cannot be read as an event of its topic.</summary>
/// <remarks>
/// The entry becomes a dead letter immediately. However, an entry with a newer schema version first waits for an upgraded instance, for up
/// to <see cref="ConsumerGroupOptions.NewerVersionsWait"/>.
/// </remarks>
public sealed class StreamDecodeException : PermanentFailureException
{
    /// <summary>Initializes the exception.</summary>
    /// <param name="reason">The reason why the entry cannot be read.</param>
    public StreamDecodeException(string reason)
        : base(reason)
    {
    }

    /// <summary>Gets whether the entry has a newer schema version than the topic, which happens during a rolling upgrade.</summary>
    public bool IsNewerVersion { get; init; }
}
