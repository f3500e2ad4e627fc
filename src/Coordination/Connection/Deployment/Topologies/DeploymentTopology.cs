using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Connects to the primaries of one kind of deployment, and finds the primary of a key. By default, one primary has all
/// keys. Implementations are safe for concurrent use.
/// </summary>
internal abstract class DeploymentTopology : IAsyncDisposable
{
    /// <summary>Gets the topology that serves commands. This is another one if an address has turned out to be a cluster.</summary>
    public virtual DeploymentTopology Current => this;

    /// <summary>Gets the only primary, or an arbitrary one if there are several.</summary>
    public abstract RedisPrimary Any { get; }

    public virtual IReadOnlyList<RedisPrimary> Primaries => [Any];

    /// <inheritdoc cref="RedisDeployment.IsDisconnected"/>
    public virtual bool IsDisconnected => false;

    public virtual bool Owns(RedisPrimary primary) => primary == Any;

    public virtual RedisPrimary PrimaryOf(RedisKey key) => Any;

    public virtual RedisPrimary PrimaryOf(RedisKey[] keys) => Any;

    /// <summary>Waits for the first connection attempt or, in a cluster, up to 5 seconds until all shards are connected.</summary>
    public virtual Task WaitUntilConnectedAsync() => Task.CompletedTask;

    public abstract ValueTask DisposeAsync();

    /// <summary>Waits for a connection attempt, but at most for the retry timeout. Never fails.</summary>
    protected static async Task WaitForStartAsync(Task attempt, TimeProvider clock)
        => await attempt.WaitAsync(RedisPrimary.DefaultRetryTimeout, clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    protected static bool LeadsToCluster(IConnectionMultiplexer connection)
        => Array.Exists(connection.GetServers(), server => server.ServerType == ServerType.Cluster);
}
