using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// A shard of a cluster: a primary with its replicas, and a connection that always leads to the current primary. A
/// failover changes the shard's primary, but not the shard itself. Safe for concurrent use.
/// </summary>
internal sealed class ClusterShard : IPrimarySource, IAsyncDisposable
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(20);

    // Without INFO and CLUSTER, the client cannot detect the cluster. Otherwise, it would follow MOVED replies and
    // connect to other nodes without the tunnel. Disabling SELECT stops the client from sending it before each command
    // that uses ExecuteAsync.
    private static readonly CommandMap s_commands = CommandMap.Create(["CLUSTER", "INFO", "SELECT"], available: false);

    private readonly ClusterFollower _cluster;
    private readonly ILogger _logger;

    // Maps addresses to node IDs. Connections may still lead to a former primary, so its address is kept.
    private readonly ConcurrentDictionary<EndPoint, string> _ids = new();
    private volatile string _primaryId;

    /// <param name="cluster">The cluster that contains the shard.</param>
    /// <param name="index">The zero-based index of the shard.</param>
    /// <param name="primaryId">The ID of the primary.</param>
    /// <param name="primary">The address of the primary.</param>
    /// <param name="options">The connection options. Their endpoints are replaced.</param>
    /// <param name="logger">The logger.</param>
    public ClusterShard(
        ClusterFollower cluster,
        int index,
        string primaryId,
        EndPoint primary,
        ConfigurationOptions options,
        ILogger logger)
    {
        _cluster = cluster;
        _logger = logger;
        _primaryId = primaryId;
        _ids[primary] = primaryId;
        Index = index;
        Route = new PrimaryRoute(new FailoverObserver(logger, cluster.Clock, isAnnounced: false), cluster.Clock);
        Route.Follow(primary, planned: false);

        var name = string.Create(CultureInfo.InvariantCulture, $"cluster-shard-{index + 1}");
        Options = options.Clone();
        new PrimaryTunnel(Route, options.Tunnel, _ => Task.CompletedTask).ApplyTo(Options, name);
        Options.CommandMap = s_commands;
        Options.ConfigurationChannel = "";

        // Without INFO, the client cannot read the server version, and would assume 3.0.
        Options.DefaultVersion = new Version(7, 0);
        Connected = Background.Run(ConnectAsync);
    }

    /// <summary>Gets the zero-based index of the shard, in the order of discovery.</summary>
    public int Index { get; }

    /// <summary>Gets or sets how often the shard has lost its last slot. The follower's lock protects it.</summary>
    public int TimesEmptied { get; set; }

    /// <summary>
    /// Gets a task that completes when the shared connection can be used, even if no node answers yet.
    /// </summary>
    public Task Connected { get; }

    public ConfigurationOptions Options { get; }

    public string PrimaryId => _primaryId;

    /// <inheritdoc/>
    public PrimaryRoute Route { get; }

    /// <inheritdoc/>
    public string? Refusal => _cluster.Refusal;

    /// <summary>Gets the shared connection.</summary>
    /// <exception cref="RedisConnectionException">The connection has not been created yet.</exception>
    public IConnectionMultiplexer Connection => Route.Connection ?? throw RedisFailure.NotConnected(
        $"Shard {Index + 1} of the cluster is not connected yet.");

    /// <inheritdoc/>
    public bool HasOwnCommandMap => true;

    /// <inheritdoc/>
    public ReplicaEvidence EvidenceAbout(EndPoint primary)
        => _cluster.Replicas.About(_ids.GetValueOrDefault(primary, _primaryId));

    /// <inheritdoc/>
    public void ReportFailure(Exception failure)
    {
        if (RedisFailure.IsOnOtherNode(failure) || RedisFailure.IsUnblocked(failure))
        {
            _cluster.Refresh();
        }
    }

    /// <summary>
    /// Returns a section of <c>INFO</c> from the primary, and the primary's address. The shared connection cannot send
    /// <c>INFO</c>.
    /// </summary>
    /// <exception cref="RedisUnavailableException">The primary did not answer.</exception>
    public async Task<(EndPoint? At, string Info)> InfoAsync(string section, CancellationToken cancellationToken)
    {
        var primary = Route.Primary!;
        var info = await _cluster.QueryAsync(primary, ["INFO", section], cancellationToken).ConfigureAwait(false);
        return (primary, info);
    }

    /// <inheritdoc/>
    public async ValueTask<string[]> IdentifySlotsAsync(CancellationToken cancellationToken)
    {
        const int ConfigEpochColumn = 6;
        var nodes = await _cluster.QueryAsync(Route.Primary!, ["CLUSTER", "NODES"], cancellationToken).ConfigureAwait(false);
        var own = nodes.Split('\n').First(line => line.Contains("myself,", StringComparison.Ordinal));
        if (own.EndsWith(']'))
        {
            throw new InvalidOperationException("The cluster is moving a slot. The migration continues afterwards.");
        }

        return own.Split(' ')[ConfigEpochColumn..];
    }

    /// <summary>
    /// Returns the current primary if it has all writes that a former primary had when it was demoted. Returns null if
    /// writes are missing, or if this cannot be determined in time.
    /// </summary>
    /// <remarks>
    /// Both nodes store the ID of their shared replication history and the offset at which they left it
    /// (<c>master_replid2</c> and <c>second_repl_offset</c>). If the former primary has more writes than the new one,
    /// it must copy all data again, and its stored ID changes.
    /// </remarks>
    /// <param name="former">The address of the former primary.</param>
    /// <param name="failure">The error that ended the wait for its replicas; null if there was none.</param>
    /// <param name="bound">The maximum time to wait until the former primary replicates from the new one.</param>
    public async ValueTask<EndPoint?> FindSuccessorAsync(EndPoint former, Exception? failure, TimeSpan bound)
    {
        // During a switchover, a primary requests no acknowledgements. The wait ends when it is demoted.
        var isDemoted = RedisFailure.IsUnblocked(failure) || (Route.IsSwitchingOver && !former.Equals(Route.Primary));
        if (!isDemoted)
        {
            return null;
        }

        var start = Route.Clock.GetTimestamp();
        _cluster.Refresh();
        while (Route.Clock.GetElapsedTime(start) < bound)
        {
            var changed = Route.Changed;
            var primary = Route.Primary!;
            if (!primary.Equals(former))
            {
                try
                {
                    var successor = await ReadReplicationAsync(primary).ConfigureAwait(false);
                    var demoted = await ReadReplicationAsync(former).ConfigureAwait(false);
                    if (successor.IsPrimary && !demoted.IsPrimary && demoted.Id == successor.Id)
                    {
                        return HasAllWrites(successor, demoted) ? primary : null;
                    }
                }
                catch (RedisUnavailableException)
                {
                    // The node may answer the next request.
                }
                catch (Exception)
                {
                    // Without proof, the writes count as unacknowledged.
                    return null;
                }
            }

            await changed.WaitAsync(s_pollInterval, Route.Clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return null;
    }

    /// <summary>Returns the slots of the shard in Redis notation, such as <c>0-5460,5462</c>.</summary>
    public string DescribeSlots() => _cluster.DescribeSlotsOf(this);

    /// <summary>Called when another node has become the primary, or the primary has a new address.</summary>
    /// <param name="primaryId">The ID of the primary.</param>
    /// <param name="primary">The address of the primary.</param>
    /// <param name="isFormerAlive">
    /// true if the former primary was demoted and is still running. It then answers the commands that it has already
    /// received.
    /// </param>
    public void Follow(string primaryId, EndPoint primary, bool isFormerAlive)
    {
        var former = Route.Primary!;
        _primaryId = primaryId;
        _ids[primary] = primaryId;
        if (!former.Equals(primary))
        {
            ConnectionMigration.Begin(Route, former, primary, isFormerAlive, _logger);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await Connected.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (Route.Connection is { } connection)
        {
            await connection.CloseAsync(allowCommandsToComplete: false).ConfigureAwait(false);
        }
    }

    private static bool HasAllWrites(ReplicationInfo successor, ReplicationInfo demoted)
        => demoted.SecondId == successor.SecondId
            && demoted.SecondOffset > 0
            && demoted.SecondOffset <= successor.SecondOffset;

    private async Task<ReplicationInfo> ReadReplicationAsync(EndPoint node)
    {
        var info = await _cluster.QueryAsync(node, ["INFO", "replication"], CancellationToken.None).ConfigureAwait(false);
        return ReplicationInfo.Parse(info);
    }

    private async Task ConnectAsync() => Route.Connection = await ConnectionAttempt.ConnectAsync(Options).ConfigureAwait(false);
}
