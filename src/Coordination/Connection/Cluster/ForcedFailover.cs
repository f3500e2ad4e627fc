using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Promotes a replica as soon as the primary's process has ended (<c>CLUSTER FAILOVER FORCE</c>). The cluster itself
/// would wait for the node timeout. This feature is optional, because a primary that is in fact still running would
/// lose the writes that no replica has.
/// </summary>
/// <remarks>
/// The process counts as ended if the primary's port refuses connections and all replicas lost their connection to the
/// primary within the last two seconds. A frozen node does not refuse connections. Neither does a node behind a
/// firewall that drops packets. In both cases, the cluster handles the failover itself.
/// <para>
/// The other primaries still vote on the promotion, so it never succeeds without a majority. Several processes can
/// request it at the same time. See https://redis.io/docs/latest/commands/cluster-failover/.
/// </para>
/// Safe for concurrent use.
/// </remarks>
internal sealed class ForcedFailover(ClusterFollower cluster, ILogger logger)
{
    // The time limit for checking the replicas. It is short, because they notice immediately when the primary's process
    // ends.
    private static readonly TimeSpan s_checkTimeout = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromSeconds(10);

    // If a replica lost its primary earlier than this, the cause was a different problem.
    private const int MaxLinkDownSeconds = 2;
    private static readonly TimeSpan s_defaultNodeTimeout = TimeSpan.FromSeconds(15);

    private readonly ConcurrentDictionary<ClusterShard, long> _begunAt = new();

    /// <summary>Returns true if a node's port refused the connection.</summary>
    public static bool IsRefused(Exception failure)
        => failure is SocketException { SocketErrorCode: SocketError.ConnectionRefused }
            || (failure.InnerException is { } inner && IsRefused(inner));

    /// <summary>
    /// Called when the port of a shard's primary refuses connections. Checks the replicas in the background.
    /// </summary>
    public void Begin(ClusterShard shard, EndPoint primary)
    {
        if (TryBegin(shard))
        {
            _ = Background.Run(() => RunAsync(shard, primary));
        }
    }

    private static bool HasJustLostPrimary(NodeFields replica)
        => replica["role"] == "slave"
            && replica["master_link_status"] == "down"
            && replica.FindNumber("master_link_down_since_seconds") is >= 0 and <= MaxLinkDownSeconds
            && replica["master_sync_in_progress"] == "0";

    /// <summary>Returns false if a check of this shard has begun within the retry interval.</summary>
    private bool TryBegin(ClusterShard shard)
    {
        var now = cluster.Clock.GetTimestamp();
        if (!_begunAt.TryGetValue(shard, out var begunAt))
        {
            return _begunAt.TryAdd(shard, now);
        }

        return cluster.Clock.GetElapsedTime(begunAt, now) > s_retryInterval && _begunAt.TryUpdate(shard, now, begunAt);
    }

    [SuppressMessage(
        "Design",
        "CA1031",
        Justification = "If this fails, the cluster itself fails over after its node timeout.")]
    private async Task RunAsync(ClusterShard shard, EndPoint primary)
    {
        var name = EndPointCollection.ToString(primary);
        try
        {
            var replica = await FindReplicaAsync(shard, primary).ConfigureAwait(false);
            if (replica is null)
            {
                logger.LogInformation(
                    "{Primary} refuses connections, but may still be running. "
                    + "The cluster itself decides whether to fail over.",
                    name);
                return;
            }

            if (await WasElectedRecentlyAsync(shard, replica).ConfigureAwait(false))
            {
                logger.LogInformation(
                    "{Replica} won an election recently, so the cluster itself handles the loss of {Primary}.",
                    EndPointCollection.ToString(replica.Node),
                    name);
                return;
            }

            await replica.ExecuteAsync(CancellationToken.None, "CLUSTER", "FAILOVER", "FORCE").ConfigureAwait(false);
            logger.LogWarning(
                "The process of {Primary} has ended: its port refuses connections, and its replicas are disconnected. "
                + "Requested the promotion of {Replica}.",
                name,
                EndPointCollection.ToString(replica.Node));
            cluster.Refresh();
        }
        catch (Exception e)
        {
            logger.LogWarning(
                e,
                "Could not force a failover after the loss of {Primary}. "
                + "The cluster itself fails over after its node timeout.",
                name);
        }
    }

    /// <summary>
    /// Returns the replica with the most data if all replicas have just lost their primary; otherwise, null.
    /// </summary>
    private async Task<ClusterNodeMonitor?> FindReplicaAsync(ClusterShard shard, EndPoint primary)
    {
        var start = cluster.Clock.GetTimestamp();
        while (cluster.Clock.GetElapsedTime(start) < s_checkTimeout)
        {
            var replicas = cluster.LivingReplicasOf(shard.PrimaryId);
            if (replicas.Count == 0 || !primary.Equals(shard.Route.Primary))
            {
                return null;
            }

            ClusterNodeMonitor? best = null;
            var bestOffset = -1L;
            var allLostPrimary = true;
            foreach (var replica in replicas)
            {
                var info = await replica.ExecuteAsync(CancellationToken.None, "INFO", "replication")
                    .ConfigureAwait(false);
                var fields = NodeFields.OfInfo((string)info!);
                allLostPrimary &= HasJustLostPrimary(fields);
                if (!allLostPrimary)
                {
                    continue;
                }

                var offset = fields.Number("slave_repl_offset");
                if (offset > bestOffset)
                {
                    best = replica;
                    bestOffset = offset;
                }
            }

            if (allLostPrimary)
            {
                return best;
            }

            await Task.Delay(s_pollInterval, cluster.Clock).ConfigureAwait(false);
        }

        return null;
    }

    /// <summary>
    /// Returns true if the replica may still have votes from its last election. Redis 7.0 would count them again, and
    /// the promotion would fail; see <c>PlannedSwitchover</c>.
    /// </summary>
    private async Task<bool> WasElectedRecentlyAsync(ClusterShard shard, ClusterNodeMonitor replica)
    {
        var info = (string)(await replica.ExecuteAsync(
            CancellationToken.None,
            "CLUSTER",
            "INFO").ConfigureAwait(false))!;
        if (!info.Contains("cluster_stats_messages_auth-req_sent:", StringComparison.Ordinal))
        {
            return false;
        }

        var nodeTimeout = await ReadNodeTimeoutAsync(replica).ConfigureAwait(false);
        return cluster.Clock.GetElapsedTime(shard.Route.ChangedAt) < 4 * nodeTimeout;
    }

    private static async Task<TimeSpan> ReadNodeTimeoutAsync(ClusterNodeMonitor node)
    {
        var reply = await node.ExecuteAsync(CancellationToken.None, "CONFIG", "GET", "cluster-node-timeout")
            .ConfigureAwait(false);
        if (reply is not object?[] { Length: 2 } setting)
        {
            return s_defaultNodeTimeout;
        }

        return TimeSpan.FromMilliseconds(long.Parse((string)setting[1]!, CultureInfo.InvariantCulture));
    }
}
