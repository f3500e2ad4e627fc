namespace AspireRedis.Coordination;

/// <summary>The settings of a channel's message type. All are optional.</summary>
public sealed class RedisChannelOptions
{
    /// <summary>
    /// Gets or sets the name of the channel, without the <c>channelPrefix</c> of the connection string. The default is
    /// null, which uses the <see cref="RedisNameAttribute"/>.
    /// </summary>
    public string? Name { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of messages that can wait for a handler. Default 1,000. When this number or a
    /// total of 16 MB is reached, new messages are dropped, and the handler is notified of the gap.
    /// </summary>
    internal int Capacity { get; set; } = 1_000;
}
