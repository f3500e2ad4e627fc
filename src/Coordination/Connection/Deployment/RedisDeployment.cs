using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The connection to a Redis deployment: a single server, a primary with replicas and Sentinels, or a Redis Cluster.
/// </summary>
/// <remarks>
/// To run your own scripts and commands, use <c>IRedisCommands</c>.
/// <para>
/// A deployment that was created by <c>ConnectAsync</c> or
/// <c>AddRedisCoordination</c> follows every failover to the new primary. In a Redis Cluster, it also follows slots
/// that move to another shard.
/// </para>
/// <para>
/// All callers share one connection, or one connection per shard in a cluster. Blocking commands, such as
/// <c>WAIT</c>, use separate connections, because they would delay all other callers.
/// </para>
/// Safe for concurrent use.
/// </remarks>
public sealed class RedisDeployment : IAsyncDisposable
{
    /// <summary>
    /// Initializes a new instance that uses an existing connection. It does not connect before it is first used.
    /// </summary>
    /// <remarks>
    /// The deployment never closes this connection, and does not follow failovers itself. With Sentinels,
    /// StackExchange.Redis finds the new primary, but this takes longer. If the connection leads to a Redis Cluster,
    /// all calls throw a <see cref="NotSupportedException"/>. To follow failovers faster, or to use a cluster, call
    /// <see cref="ConnectAsync(ConfigurationOptions, ILoggerFactory?, IWriteGuardProvider?)"/>, or
    /// <c>AddRedisCoordination</c> in a host.
    /// </remarks>
    /// <param name="shared">
    /// Returns the shared connection. It is called for each command, and may throw while Redis is unavailable.
    /// </param>
    /// <param name="options">
    /// Returns the options of the shared connection. Connections for blocking commands use the same options.
    /// </param>
    /// <param name="guard">
    /// Restricts when the deployment accepts writes. For example, the monitor of a region makes the server reject every
    /// script while the region is a standby. If this is null, the default, writes are always accepted.
    /// </param>
    public RedisDeployment(
        Func<IConnectionMultiplexer> shared,
        Func<ConfigurationOptions> options,
        IWriteGuardProvider? guard = null)
    {
        ArgumentNullException.ThrowIfNull(shared);
        ArgumentNullException.ThrowIfNull(options);
        Topology = new ExistingConnectionTopology(shared, options, guard?.Guard);
    }

    private RedisDeployment(DeploymentTopology topology) => Topology = topology;

    /// <summary>
    /// Gets the shared connection. Do not send blocking commands through it. In a cluster, this is the connection to
    /// one of the shards. It closes if that shard loses its last slot, so do not keep it or subscribe on it.
    /// </summary>
    /// <exception cref="RedisConnectionException">The connection has not been established yet.</exception>
    internal IConnectionMultiplexer Connection => Topology.Current.Any.Connection;

    /// <summary>Gets the database of the shared connection. In a cluster, it contains the keys of only one shard.</summary>
    /// <inheritdoc cref="Connection" path="/exception"/>
    internal IDatabase Database => Connection.GetDatabase();

    /// <summary>
    /// Gets the clock for retries, failovers and durable writes. Timeouts of sockets and replies use the real time.
    /// </summary>
    /// <remarks>
    /// This is not the clock of the host. An application's test that stops that clock must still be able to reach
    /// Redis.
    /// </remarks>
    internal TimeProvider Clock { get; } = TimeProvider.System;

    /// <summary>
    /// Gets the prefix of all channels (<c>channelPrefix</c> in the connection string); empty if there is none.
    /// </summary>
    internal string ChannelPrefix => (string?)Topology.Any.Options.ChannelPrefix ?? "";

    /// <summary>Gets the keys of the Redis user with which the deployment was first used.</summary>
    internal UserKeys UserKeys => field ??= new(Topology.Any.Options.User is { Length: > 0 } user ? user : "default");

    /// <summary>
    /// Gets all primaries. In a cluster, these are the primaries that serve slots, and the list is empty until the
    /// slots are known.
    /// </summary>
    internal IReadOnlyList<RedisPrimary> Primaries => Topology.Current.Primaries;

    /// <summary>
    /// Gets a value indicating whether this is a Redis Cluster. In a cluster, all keys of a script must be in the same
    /// slot.
    /// </summary>
    internal bool IsCluster => Topology.Current is ClusterTopology;

    /// <summary>Gets a value indicating whether the deployment is in a region that is known to be a standby.</summary>
    internal bool IsStandby => Guard is { IsStandby: true };

    /// <summary>Gets the guard that allows writes only in the active region; null if there are no regions.</summary>
    internal IWriteGuard? Guard => Topology.Any.Guard;

    /// <summary>Gets or sets the object that reports a changed address; null if the address does not come from a configuration.</summary>
    internal AddressWatch? AddressWatch { get; set; }

    /// <summary>Gets the topology that the options have selected. It owns the connections.</summary>
    internal DeploymentTopology Topology { get; }

    internal Admission Admission => Topology.Any.Admission;

    internal ChangeSignal Reconnected { get; } = new();

    /// <summary>
    /// Gets a task that completes after the first connection attempt or, for a cluster, when all shards are connected
    /// or 5 seconds have passed.
    /// </summary>
    internal Task Connected => Topology.WaitUntilConnectedAsync();

    /// <summary>
    /// Gets a value indicating whether the deployment's own connection is not open. Services then do not delay the
    /// start of the host, which has already waited for the connection.
    /// </summary>
    internal bool IsDisconnected => Topology.Current.IsDisconnected;

    /// <summary>Gets the state of the cluster. Requires <see cref="IsCluster"/>.</summary>
    internal ClusterFollower Cluster => ((ClusterTopology)Topology.Current).Cluster;

    /// <summary>
    /// Connects to Redis. The returned object detects whether the
    /// servers form a Redis Cluster, and reconnects to the new primary after a failover. In a host, use
    /// <c>AddRedisCoordination</c> instead.
    /// </summary>
    /// <param name="options">
    /// The servers, or the Sentinels with a service name, and the credentials. The method does not modify the options.
    /// If you change the user or password in them later, new connections use the new values.
    /// </param>
    /// <param name="loggers">The factory that creates the loggers; null to disable logging.</param>
    /// <param name="guard">
    /// Restricts when the deployment accepts writes, for example the monitor of its region. Dispose the guard after the
    /// deployment. If this is null, the default, writes are always accepted.
    /// </param>
    /// <returns>The deployment. Dispose it to close its connections.</returns>
    /// <exception cref="ArgumentException">The options do not contain a server.</exception>
    public static Task<RedisDeployment> ConnectAsync(
        ConfigurationOptions options,
        ILoggerFactory? loggers = null,
        IWriteGuardProvider? guard = null)
        => OpenAndWaitAsync(options, loggers, guard, isCluster: false);

    internal static async Task<RedisDeployment> OpenAndWaitAsync(
        ConfigurationOptions options, ILoggerFactory? loggers, IWriteGuardProvider? guard, bool isCluster)
    {
        var deployment = Open(options, loggers ?? NullLoggerFactory.Instance, guard?.Guard, isCluster);
        try
        {
            await deployment.Connected.ConfigureAwait(false);
            return deployment;
        }
        catch
        {
            await deployment.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Creates a deployment without servers. The application's own calls fail as in an outage.</summary>
    internal static RedisDeployment ForDocumentGenerator()
    {
        const string Reason = "The library does not connect to Redis while a build writes the OpenAPI document. "
            + "Skip this call if the name of the entry assembly is GetDocument.Insider.";
        return new RedisDeployment(() => throw RedisFailure.NotConnected(Reason), () => new ConfigurationOptions());
    }

    /// <summary>Does the same as <c>ConnectAsync</c>, but returns immediately and connects in the background.</summary>
    /// <remarks>If <paramref name="isCluster"/> is false, a cluster is still detected when its first node answers.</remarks>
    internal static RedisDeployment Open(ConfigurationOptions options, ILoggerFactory loggers, IWriteGuard? guard, bool isCluster)
    {
        ArgumentNullException.ThrowIfNull(options);

        if (options.EndPoints.Count == 0)
        {
            throw new ArgumentException("The connection string or the options must contain a server.", nameof(options));
        }

        var own = CurrentCredentials.Copy(options);
        RedisConnectionDefaults.Apply(own);
        if (isCluster)
        {
            return new(new ClusterTopology(own, loggers, new Admission()));
        }

        if (!string.IsNullOrEmpty(own.ServiceName))
        {
            var follower = new SentinelFollower(own, loggers.CreateSafeLogger<SentinelFollower>(), TimeProvider.System)
            {
                IsRegionSettled = guard is null ? null : () => guard.IsSettled,
            };
            guard?.Switched += follower.OnRegionSwitched;
            return new(new OwnConnectionTopology(own, guard, follower));
        }

        // The servers of a standby region are replicas, which AddressTopology would mistake for a failover.
        return new(guard is null ? AddressTopology.Open(own, loggers) : new OwnConnectionTopology(own, guard, new UnwatchedSource()));
    }

    /// <param name="connectionString">
    /// A StackExchange.Redis connection string: <c>localhost:6379</c>, or <c>host:port,...,serviceName=NAME</c> for
    /// Sentinels. A Redis Cluster is detected. A server can also be a URL:
    /// <c>redis://user:password@host:port/database</c>. For TLS, see <see cref="RedisConnectionString"/>.
    /// </param>
    /// <param name="loggers">The factory that creates the loggers; null to disable logging.</param>
    /// <exception cref="ArgumentException">The connection string is invalid.</exception>
    /// <inheritdoc cref="ConnectAsync(ConfigurationOptions, ILoggerFactory?, IWriteGuardProvider?)"/>
    public static Task<RedisDeployment> ConnectAsync(string connectionString, ILoggerFactory? loggers = null)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(connectionString);

        var options = RedisConnectionString.Parse(connectionString);
        return OpenAndWaitAsync(options, loggers, guard: null, RedisConnectionString.IsOfCluster(connectionString, out _));
    }

    /// <summary>Runs a script on the primary that stores its keys, and retries it after a failover if this is safe.</summary>
    /// <exception cref="RedisServerException">The script failed, but anything that it wrote before the error remains.</exception>
    /// <exception cref="RedisUnavailableException">No primary accepted the script in time. It was not applied.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost. The script may have been applied.</exception>
    internal Task<RedisResult> EvaluateAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        CancellationToken cancellationToken = default)
        => PrimaryOf(keys).EvaluateAsync(script, keys, arguments, cancellationToken).AsTask();

    /// <summary>Runs a command on the primary that stores a key, and retries it after a failover if this is safe.</summary>
    internal Task<T> RunAsync<T>(
        RedisKey key,
        Func<IDatabase, Task<T>> command,
        bool repeatable,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(command);
        return PrimaryOf(key).RunAsync(key, command, repeatable, cancellationToken);
    }

    /// <summary>
    /// Waits until the region of this deployment accepts writes, as far as this instance knows. Completes immediately if
    /// the deployment has no regions.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    internal Task WaitUntilActiveAsync(CancellationToken cancellationToken = default)
        => Guard?.WaitUntilActiveAsync(cancellationToken) ?? Task.CompletedTask;

    /// <summary>
    /// Closes the connections that this deployment opened. A connection that you passed to the constructor stays open.
    /// </summary>
    public ValueTask DisposeAsync() => Topology.DisposeAsync();

    /// <summary>Returns true if an object is, or has been, one of this deployment's primaries.</summary>
    internal bool HasPrimary(object origin) => origin is RedisPrimary primary && (Topology.Owns(primary) || Topology.Current.Owns(primary));

    /// <summary>Returns the primary that stores a key.</summary>
    internal RedisPrimary PrimaryOf(RedisKey key) => Topology.Current.PrimaryOf(key);

    /// <summary>Returns the primary that stores all keys of a script.</summary>
    /// <exception cref="ArgumentException">The keys are in different slots of a cluster.</exception>
    internal RedisPrimary PrimaryOf(RedisKey[] keys)
    {
        ArgumentNullException.ThrowIfNull(keys);
        ArgumentOutOfRangeException.ThrowIfZero(keys.Length);
        return Topology.Current.PrimaryOf(keys);
    }

    /// <summary>Waits until the topology is known, and returns the primary that stores all keys of a script.</summary>
    /// <inheritdoc cref="RedisPrimary.WaitUntilStartedAsync" path="/exception"/>
    internal async ValueTask<RedisPrimary> PrimaryOfAsync(RedisKey[] keys, CancellationToken cancellationToken)
    {
        await WaitUntilStartedAsync(cancellationToken).ConfigureAwait(false);
        return PrimaryOf(keys);
    }

    /// <summary>
    /// Waits until the topology is known, so that <see cref="PrimaryOf(RedisKey)"/> returns the right primary.
    /// </summary>
    /// <inheritdoc cref="RedisPrimary.WaitUntilStartedAsync" path="/exception"/>
    internal ValueTask WaitUntilStartedAsync(CancellationToken cancellationToken)
        => Topology.Any.WaitUntilStartedAsync(cancellationToken);

    /// <summary>
    /// Waits until the slot of a key has left a shard. Without a cluster, waits until the token is cancelled.
    /// </summary>
    internal async Task WaitUntilMovedAsync(RedisKey key, RedisPrimary from, CancellationToken cancellationToken)
    {
        while (true)
        {
            var changed = IsCluster ? Cluster.SlotMapChanged : Task.Delay(Timeout.Infinite, cancellationToken);
            if (PrimaryOf(key) != from)
            {
                return;
            }

            await changed.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }
}
