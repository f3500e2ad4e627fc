namespace AspireRedis.Coordination;

/// <summary>The settings of a channel's message type. All are optional.</summary>
public sealed class ChannelOptions
{
    /// <summary>
    /// Gets or sets the name of the channel, without the <c>channelPrefix</c> of the connection string. The default is
    /// the type's name in kebab case, such as <c>price-changed</c>.
    /// </summary>
    public string? Name { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the messages stay in one shard of a cluster (<c>SPUBLISH</c>). The
    /// default is false, so a cluster forwards them to all nodes. A sharded channel belongs to the default partition.
    /// </summary>
    public bool Sharded { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of messages that can wait for a handler. Default 1,000. When this number or a
    /// total of 16 MB is reached, new messages are dropped, and the handler is notified of the gap.
    /// </summary>
    public int Capacity { get; set; } = 1_000;
}
