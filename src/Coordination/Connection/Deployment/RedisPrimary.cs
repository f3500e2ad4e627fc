using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// One primary and its shared connection, on which <see cref="CommandRunner"/> runs scripts and commands. A Redis
/// Cluster has one instance for each shard; other deployments have a single instance. Safe for concurrent use.
/// </summary>
/// <param name="shared">Returns the shared connection; see <see cref="RedisDeployment"/>.</param>
/// <param name="options">Returns the options for dedicated connections.</param>
/// <param name="guard">Allows writes only in the active region; null if there are no regions.</param>
/// <param name="owner">
/// Returns the primary of the shard that currently serves a key; null if this is not a cluster.
/// </param>
/// <param name="index">The zero-based index of the shard.</param>
internal sealed class RedisPrimary(
    Func<IConnectionMultiplexer> shared,
    Func<ConfigurationOptions> options,
    IWriteGuard? guard = null,
    Func<RedisKey, RedisPrimary>? owner = null,
    int index = 0)
{
    /// <summary>5 seconds, which is also the client's default timeout. A failover usually takes less time.</summary>
    public static readonly TimeSpan DefaultRetryTimeout = TimeSpan.FromSeconds(5);

    private Task<ServerCapabilities>? _capabilities;

    /// <summary>
    /// Gets or sets the task that calls wait for until the first connection is open and the topology is known.
    /// </summary>
    public Task Starting { get; set; } = Task.CompletedTask;

    /// <summary>Gets the admission of the instance, which all primaries of a deployment share.</summary>
    public Admission Admission { get; init; } = new();

    public ScriptLoads ScriptLoads { get; } = new();

    /// <summary>Gets or sets the time for which a failed command is retried. Tests shorten it.</summary>
    public TimeSpan RetryTimeout { get; set; } = DefaultRetryTimeout;

    /// <inheritdoc cref="RedisDeployment.Clock"/>
    public TimeProvider Clock { get; init; } = TimeProvider.System;

    /// <summary>Gets the shared connection. Do not send blocking commands through it.</summary>
    /// <exception cref="RedisConnectionException">The connection has not been established yet.</exception>
    public IConnectionMultiplexer Connection
    {
        get
        {
            var connection = shared();
            Route?.Connection = connection;
            return connection;
        }
    }

    /// <summary>
    /// Gets the database of the shared connection. Prefer <see cref="RedisDeployment.RunAsync"/>, which retries after a
    /// failover. If you cannot use it, explain why in a comment.
    /// </summary>
    /// <inheritdoc cref="Connection" path="/exception"/>
    public IDatabase Database => Connection.GetDatabase();

    /// <summary>
    /// Gets the server at the other end of the shared connection, for commands about the server itself.
    /// </summary>
    /// <exception cref="RedisConnectionException">No primary is connected, for example during a failover.</exception>
    public IServer Server => Array.Find(Connection.GetServers(), IsConnectedPrimary) ?? throw NoPrimary();

    /// <summary>Gets the address of the primary.</summary>
    /// <exception cref="RedisConnectionException">
    /// No primary is connected, or the Sentinels have not reported one yet.
    /// </exception>
    public EndPoint EndPoint
    {
        get
        {
            if (Route is not { } route)
            {
                return Server.EndPoint;
            }

            return route.Primary ?? throw NoPrimary();
        }
    }

    /// <summary>Gets the address of the primary; null if there is currently none.</summary>
    public EndPoint? KnownEndPoint
    {
        get
        {
            try
            {
                return EndPoint;
            }
            catch (RedisConnectionException)
            {
                return null;
            }
        }
    }

    /// <summary>Gets the address of the primary for messages. While it is unknown, gets the configured addresses.</summary>
    public string Address
    {
        get
        {
            IEnumerable<EndPoint> nodes = Route?.Primary is { } primary ? [primary] : Follower?.Seeds ?? Options.EndPoints;
            return string.Join(", ", nodes.Select(EndPointCollection.ToString));
        }
    }

    /// <summary>Gets the object that finds out why the shared connection cannot be opened.</summary>
    public ConnectionDiagnosis Diagnosis => field ??= new(options, Clock);

    public SubscriptionProbe SubscriptionProbe => field ??= new(this);

    /// <summary>Gets the options of the shared connection.</summary>
    public ConfigurationOptions Options => options();

    /// <summary>Gets or sets the reason why writes are currently not durable; null if none is known.</summary>
    public AckVerdict? FailedVerdict { get; set; }

    /// <summary>Gets the zero-based index of the shard.</summary>
    public int Index => index;

    /// <summary>Gets the object that follows the primary through failovers.</summary>
    public IPrimarySource Source { get; init; } = new UnwatchedSource();

    /// <summary>Gets the reports of the Sentinels, for health checks and metrics; null if there are no Sentinels.</summary>
    public SentinelFollower? Follower => Source as SentinelFollower;

    /// <summary>Gets the guard that allows writes only in the active region; null if there are no regions.</summary>
    public IWriteGuard? Guard => guard;

    /// <summary>Waits until <see cref="Starting"/> has completed.</summary>
    /// <exception cref="RedisUnavailableException">This took longer than <see cref="RetryTimeout"/>.</exception>
    public async ValueTask WaitUntilStartedAsync(CancellationToken cancellationToken)
    {
        if (Starting.IsCompleted)
        {
            return;
        }

        await Starting.WaitAsync(RetryTimeout, Clock, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        if (!Starting.IsCompleted)
        {
            throw new RedisUnavailableException(Diagnosis.Error ?? NoPrimary());
        }
    }

    /// <summary>Returns the commands that the server offers. The server is asked once.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public Task<ServerCapabilities> CapabilitiesAsync(CancellationToken cancellationToken)
    {
        var known = _capabilities;
        if (known is null || known.IsFaulted)
        {
            known = Source.ImpliesReplication ? Task.FromResult(ServerCapabilities.All) : ServerCapabilities.ReadAsync(this);
            _capabilities = known;
        }

        return known.WaitAsync(cancellationToken);
    }

    /// <summary>Makes the next call of <see cref="CapabilitiesAsync"/> ask the server again.</summary>
    public void ForgetCapabilities() => _capabilities = null;

    /// <summary>Returns the script with the guard's check, if the script needs one.</summary>
    public RedisScript Guarded(RedisScript script)
        => guard is null || script.IsForAnyRegion ? script : script.Guarded(guard);

    /// <summary>Gets the route for connections to the primary; null for a server without Sentinels.</summary>
    public PrimaryRoute? Route => Source.Route;

    /// <summary>Returns a section of <c>INFO</c> from the primary, and the address of the primary.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public Task<(EndPoint? At, string Info)> InfoAsync(string section, CancellationToken cancellationToken)
    {
        if (Source is ClusterShard shard)
        {
            return shard.InfoAsync(section, cancellationToken);
        }

        return this.RunAsync(key: null, ReadAsync, repeatable: true, cancellationToken);

        async Task<(EndPoint? At, string Info)> ReadAsync(IDatabase database)
        {
            var address = KnownEndPoint;
            var info = await database.ExecuteAsync("INFO", [section], CommandFlags.DemandMaster).ConfigureAwait(false);

            // If the command has waited for a failover, either primary may have answered it.
            return Equals(address, KnownEndPoint) ? (address, (string)info!) : await ReadAsync(database).ConfigureAwait(false);
        }
    }

    public RedisConnectionException NoPrimary()
    {
        var message = Source.Refusal is { } refusal ? $"No primary is known: {refusal}" : $"No primary is connected at {Address}.";
        return RedisFailure.NotConnected(message);
    }

    /// <summary>
    /// Returns the primary that currently serves a key. Without a key or a cluster, returns this one.
    /// </summary>
    public RedisPrimary OwnerOf(RedisKey? key) => key is null || owner is null ? this : owner(key.Value);

    private static bool IsConnectedPrimary(IServer server)
        => server.IsConnected && !server.IsReplica && server.ServerType != ServerType.Sentinel;
}
