using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>Redis servers for tests that run on every topology: a single server, Sentinel and Redis Cluster.</summary>
public interface IRedisFixture
{
    /// <summary>Gets the connection string in the format that <c>RedisDeployment</c> reads.</summary>
    string ConnectionString { get; }

    /// <summary>
    /// Returns the current replicas of the primary that serves a slot. Topologies other than Redis Cluster ignore the slot.
    /// </summary>
    Task<IReadOnlyList<RedisProcess>> ReplicasOfAsync(int slot);

    /// <summary>Deletes all keys.</summary>
    Task FlushAsync();
}
