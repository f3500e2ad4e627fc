using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>A node of a <see cref="RedisTopology"/> or a <see cref="RedisClusterTopology"/>. Immutable.</summary>
/// <param name="Name">
/// The unique name, such as <c>redis-1</c>, <c>sentinel-1</c> or <c>lock-1</c>. The node's directory has the same name.
/// </param>
/// <param name="Role">The initial role.</param>
/// <param name="Host">The IP address for clients and other nodes.</param>
/// <param name="Port">The TCP port.</param>
internal sealed record RedisNode(string Name, RedisRole Role, string Host, int Port)
{
    /// <summary>Gets the host and the port.</summary>
    public RedisAddress Address => new(Host, Port);

    /// <summary>Returns the name and the address, for use in messages.</summary>
    /// <returns>For example <c>redis-1 (127.0.0.1:6379)</c>.</returns>
    public override string ToString() => $"{Name} ({Address})";
}
