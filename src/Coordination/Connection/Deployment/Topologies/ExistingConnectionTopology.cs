using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Uses a connection that the application owns. StackExchange.Redis follows its failovers.</summary>
internal sealed class ExistingConnectionTopology : DeploymentTopology
{
    private volatile IConnectionMultiplexer? _verifiedConnection;

    public ExistingConnectionTopology(Func<IConnectionMultiplexer> shared, Func<ConfigurationOptions> options, IWriteGuard? guard)
        => Any = new RedisPrimary(() => RefuseCluster(shared()), options, guard);

    public override RedisPrimary Any { get; }

    public override ValueTask DisposeAsync() => default;

    /// <summary>
    /// Returns the application's connection. In a cluster, <c>WAIT</c> would not reach the node that has the write.
    /// </summary>
    private IConnectionMultiplexer RefuseCluster(IConnectionMultiplexer connection)
    {
        if (connection == _verifiedConnection || !connection.IsConnected)
        {
            return connection;
        }

        if (LeadsToCluster(connection))
        {
            throw new NotSupportedException(
                "An existing connection cannot be used with a Redis Cluster. "
                + "Pass its options to RedisDeployment.ConnectAsync instead.");
        }

        _verifiedConnection = connection;
        return connection;
    }
}
