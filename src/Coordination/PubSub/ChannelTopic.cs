using System.Text.Json.Serialization.Metadata;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Describes a channel: its name, and the type and JSON contract of its messages.</summary>
/// <typeparam name="T">The message type.</typeparam>
/// <remarks>
/// Redis does not store messages, and only current subscribers receive them. Use a channel to announce a change, and store the change
/// itself in a key or a stream. Instances are immutable and safe for concurrent use.
/// </remarks>
public sealed class ChannelTopic<T>
    where T : class
{
    /// <summary>Initializes the channel description.</summary>
    /// <param name="name">
    /// The name of the channel in Redis, without the <c>channelPrefix</c> of the connection string. Publishers and subscribers must use the
    /// same prefix.
    /// </param>
    /// <param name="messageType">
    /// The name of the message type, which is sent with each message. Subscribers drop messages of other types.
    /// </param>
    /// <param name="json">The JSON contract of the messages.</param>
    /// <param name="sharded">
    /// true to use a sharded channel, with <c>SPUBLISH</c> and <c>SSUBSCRIBE</c>. Its messages stay in one shard, whereas a Redis Cluster
    /// sends other messages to all nodes. A sharded channel and a normal channel with the same name are independent.
    /// </param>
    /// <exception cref="ArgumentException">A name is empty.</exception>
    public ChannelTopic(string name, string messageType, JsonTypeInfo<T> json, bool sharded = false)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        ArgumentException.ThrowIfNullOrWhiteSpace(messageType);
        ArgumentNullException.ThrowIfNull(json);
        Name = name;
        MessageType = messageType;
        Json = json;
        IsSharded = sharded;
        Channel = sharded ? RedisChannel.Sharded(name) : RedisChannel.Literal(name);
    }

    /// <summary>Gets the name of the channel, without the channel prefix.</summary>
    public string Name { get; }

    /// <summary>Gets the name of the message type.</summary>
    public string MessageType { get; }

    /// <summary>Gets a value indicating whether the channel is sharded.</summary>
    public bool IsSharded { get; }

    internal JsonTypeInfo<T> Json { get; }

    internal RedisChannel Channel { get; }
}
