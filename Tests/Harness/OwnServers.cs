using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Harness;

/// <summary>Redis servers for a single test that kills, suspends or empties them.</summary>
public sealed class OwnServers(LocalRedis redis) : IAsyncDisposable
{
    /// <summary>Gets all nodes.</summary>
    public LocalRedis Redis => redis;

    /// <summary>Gets the server that started as the primary.</summary>
    public RedisProcess Server => redis[redis.Topology.Primary];

    /// <summary>Gets the connection string, which lists the Sentinels if the topology has any.</summary>
    public string ConnectionString => redis.ConnectionString;

    /// <summary>Starts the servers.</summary>
    /// <param name="options">The topology, or null for a single server that persists its data.</param>
    public static async Task<OwnServers> StartAsync(RedisTopologyOptions? options = null)
        => new(await LocalRedis.StartAsync(RedisTopology.Create(options ?? new() { Replicas = 0, Sentinels = 0 })));

    public ValueTask DisposeAsync() => redis.DisposeAsync();
}
