using System.Diagnostics;
using System.Globalization;
using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Promotes a replica of a Redis Cluster shard without losing a write, for example before maintenance. It uses <c>CLUSTER FAILOVER</c>:
/// the old primary pauses writes until the replica has caught up.
/// </summary>
/// <remarks>
/// <para>
/// Writes from this library wait during the switchover and then continue on the new primary. If the replica is not promoted within 5 s,
/// Redis cancels the switchover, and writes continue on the old primary.
/// </para>
/// <para>
/// If the replica has won an election recently, the call first waits for up to four times <c>cluster-node-timeout</c>. Without this, Redis
/// 7.0 could count the old votes again. The other nodes would then ignore the new primary, and writes would be paused for 5 s.
/// </para>
/// <para>
/// The user needs permission for <c>CLUSTER</c>, <c>ROLE</c>, <c>CLIENT LIST</c> and <c>CONFIG GET</c> on all nodes. See
/// https://redis.io/docs/latest/commands/cluster-failover/.
/// </para>
/// <para>Safe for concurrent use. If two switchovers of the same shard run at the same time, one of them fails.</para>
/// </remarks>
public sealed class ClusterSwitchover
{
    // The wait starts again if the replica reconnects to its primary.
    private const int MaxWaitsForOldVotes = 2;

    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(10);
    // Redis itself cancels the switchover after 5 s.
    private static readonly TimeSpan s_promotion = TimeSpan.FromSeconds(6);

    private readonly TimeProvider _clock;
    private readonly ConfigurationOptions _options;
    private readonly ILogger _logger;

    /// <summary>
    /// Initializes a new instance of the <see cref="ClusterSwitchover"/> class. <see cref="RunAsync"/> connects to the servers.
    /// </summary>
    /// <param name="options">The addresses of some cluster nodes, and the credentials.</param>
    /// <param name="logger">The logger.</param>
    /// <param name="clock">The clock for pauses and time limits; null for the system clock.</param>
    public ClusterSwitchover(ConfigurationOptions options, ILogger<ClusterSwitchover> logger, TimeProvider? clock = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(logger);
        _options = options.Clone();
        RedisConnectionDefaults.Apply(_options);
        _logger = logger;
        _clock = clock ?? TimeProvider.System;
    }

    /// <summary>Promotes a replica of the shard that contains <paramref name="key"/>.</summary>
    /// <param name="key">Any key that belongs to the shard. It does not have to exist.</param>
    /// <param name="options">
    /// The options; null for the defaults. <see cref="PlannedSwitchoverOptions.MaxPause"/> has no effect here, because Redis itself ends
    /// the pause after 5 s.
    /// </param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It has no effect once the replica has been asked to become the primary.
    /// </param>
    /// <returns>The old primary, the new primary, and the maximum time for which writes were paused.</returns>
    /// <exception cref="SwitchoverException">The switchover failed, or the nodes did not agree on the new primary in time.</exception>
    /// <exception cref="OperationCanceledException">
    /// The switchover was cancelled before it started. Writes continue on the old primary.
    /// </exception>
    public async Task<PlannedSwitchoverResult> RunAsync(
        RedisKey key, PlannedSwitchoverOptions? options = null, CancellationToken cancellationToken = default)
    {
        options ??= new PlannedSwitchoverOptions();
        options.Validate();
        using var activity = CoordinationDiagnostics.StartClientSpan("redis switchover");
        var began = _clock.GetTimestamp();
        var links = new Dictionary<EndPoint, NodeLink>();
        try
        {
            var views = await FindNodesAsync(links, cancellationToken).ConfigureAwait(false);
            var (from, replica) = await FindReplicaAsync(KeySlot.Of(key), views, links, cancellationToken).ConfigureAwait(false);
            activity?.SetTag("redis.failover.from", EndPointCollection.ToString(from.Address!));
            await WaitForOldVotesToExpireAsync(links[replica.Address!], cancellationToken).ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
            var asked = _clock.GetTimestamp();
            // The replica can become the primary at any time from now on, so cancellation no longer has an effect.
            await links[replica.Address!].ExecuteAsync(CancellationToken.None, "CLUSTER", "FAILOVER").ConfigureAwait(false);
            activity?.AddEvent(new ActivityEvent("asked"));
            await PromotedAsync(links[replica.Address!]).ConfigureAwait(false);
            var paused = _clock.GetElapsedTime(asked);
            activity?.SetTag("redis.failover.to", EndPointCollection.ToString(replica.Address!));
            await WaitForAgreementAsync(KeySlot.Of(key), replica, from, links).ConfigureAwait(false);
            var result = new PlannedSwitchoverResult(from.Address!, replica.Address!, paused, _clock.GetElapsedTime(began));
            _logger.LogInformation("{To} has replaced {From} as the primary. Writes were paused for at most {Paused:0} ms.",
                EndPointCollection.ToString(result.To), EndPointCollection.ToString(result.From), paused.TotalMilliseconds);
            return result;
        }
        catch (Exception e) when (e.IsRedisError())
        {
            activity.Fail(e);
            throw new SwitchoverException(
                $"A Redis node failed during the switchover. Check which node is the primary before you try again. {e.Message}",
                promoted: false, e);
        }
        catch (SwitchoverException e)
        {
            activity.Fail(e);
            throw;
        }
        finally
        {
            foreach (var link in links.Values)
            {
                await link.DisposeAsync().ConfigureAwait(false);
            }
        }
    }

    /// <summary>Asks the configured nodes, and all nodes that they report, for their view of the cluster.</summary>
    /// <returns>The views of the nodes that answered.</returns>
    private async Task<List<ClusterView>> FindNodesAsync(Dictionary<EndPoint, NodeLink> links, CancellationToken cancellationToken)
    {
        var views = new List<ClusterView>();
        var left = _options.EndPoints.ToList();
        while (left.Count > 0)
        {
            foreach (var node in left)
            {
                links.Add(node, new NodeLink(node, reachedAt: null, _options, s_bound));
            }
            var answers = await Task.WhenAll(left.Select(n => AskAsync(links[n], cancellationToken))).ConfigureAwait(false);
            views.AddRange(answers.OfType<ClusterView>());
            left = [.. views.SelectMany(v => v.Nodes).Where(n => !n.IsUnknown).Select(n => n.Address!).Distinct().Except(links.Keys)];
        }
        return [.. views.DistinctBy(v => v.ReporterId)];
    }

    private static async Task<ClusterView?> AskAsync(NodeLink link, CancellationToken cancellationToken)
        => await link.TryAsync(cancellationToken, ["CLUSTER", "NODES"])
            .ConfigureAwait(false) is [string text] ? ClusterView.Parse(text, link.Node) : null;

    /// <summary>Returns the primary that serves a slot, and the replica that is the most up to date.</summary>
    private async Task<(ClusterNodeState Primary, ClusterNodeState Replica)> FindReplicaAsync(int slot, List<ClusterView> views,
        Dictionary<EndPoint, NodeLink> links, CancellationToken cancellationToken)
    {
        var claims = new SlotClaims(_clock);
        views.ForEach(v => claims.Apply(v));
        var owner = claims.OwnerOf(slot)
            ?? throw new SwitchoverException(views.Count == 0 ? "None of the cluster's nodes respond. Check the addresses and the credentials."
                : $"No node serves slot {slot}.");
        var voters = views.SelectMany(v => v.Nodes).Where(n => n.IsPrimary && n.Slots.Count > 0).Select(n => n.Id).Distinct().ToList();
        if (views.Count(v => voters.Contains(v.ReporterId)) <= voters.Count / 2)
        {
            throw new SwitchoverException("Too few primaries answer. A majority of them must vote for the new primary.");
        }
        var own = views.Find(v => v.ReporterId == owner)
            ?? throw new SwitchoverException("The primary of the shard does not answer. Try again when it is available.");
        if (views.Find(v => !v.Nodes.Any(n => n.Id == owner && n.IsPrimary)) is { } other)
        {
            throw new SwitchoverException(
                $"Node {other.ReporterId} does not report {owner} as a primary. Try again in a moment.");
        }
        var primary = own.Self is { Address: not null } self ? self
            : throw new SwitchoverException("The primary does not know its own address.");
        var offset = (await NodeRole.ReadAsync(links[primary.Address!], cancellationToken).ConfigureAwait(false)).Offset;
        var best = ((ClusterNodeState? Node, long Offset))(null, -1);
        foreach (var replica in own.Nodes.Where(n => n.PrimaryId == owner && !n.IsFailed && !n.IsUnknown))
        {
            var (_, isLinked, reached, _) = await NodeRole.ReadAsync(links[replica.Address!], cancellationToken).ConfigureAwait(false);
            if (!isLinked || offset - reached > PlannedSwitchoverOptions.MaxLagBytes)
            {
                throw new SwitchoverException(
                    $"Replica {replica.Name} is not ready: {(isLinked ? $"{offset - reached} bytes behind" : "not in sync")}.");
            }
            best = reached > best.Offset ? (replica, reached) : best;
        }
        return (primary, best.Node ?? throw new SwitchoverException($"{primary.Name} has no replica that could replace it."));
    }

    /// <summary>
    /// Waits until Redis no longer counts the votes from the replica's last election. That election ended before the replica connected to
    /// its current primary, so it is enough to check the age of this connection.
    /// </summary>
    private async Task WaitForOldVotesToExpireAsync(NodeLink replica, CancellationToken cancellationToken)
    {
        TimeSpan? retry = null;
        for (var waits = 0; ; waits++)
        {
            var replies = await replica.PipelineAsync(cancellationToken, ["CLUSTER", "INFO"], ["CLIENT", "LIST", "TYPE", "master"],
                ["CONFIG", "GET", "cluster-node-timeout"]).ConfigureAwait(false);
            if (!((string)replies[0]!).Contains("cluster_stats_messages_auth-req_sent:", StringComparison.Ordinal))
            {
                return;
            }
            // Redis uses the same time limit: four times the node timeout, but at least four seconds.
            retry ??= TimeSpan.FromMilliseconds(
                4 * Math.Max(1000, long.Parse((string)((object?[])replies[2]!)[1]!, CultureInfo.InvariantCulture)));
            var age = ((string)replies[1]!).Split(' ').Where(w => w.StartsWith("age=", StringComparison.Ordinal))
                .Select(w => TimeSpan.FromSeconds(long.Parse(w.AsSpan(4), CultureInfo.InvariantCulture))).FirstOrDefault();
            if (age > retry)
            {
                return;
            }
            if (waits == MaxWaitsForOldVotes)
            {
                throw new SwitchoverException($"Replica {replica.Name} is not ready: it does not stay connected to its primary.");
            }
            _logger.LogInformation("{Replica} may have won an election recently. The switchover will start in {Seconds:0} s.", replica.Name,
                (retry - age).Value.TotalSeconds);
            // The age is rounded down to whole seconds.
            await Task.Delay(retry.Value - age + TimeSpan.FromSeconds(1), _clock, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task PromotedAsync(NodeLink replica)
    {
        var asked = _clock.GetTimestamp();
        while (!(await NodeRole.ReadAsync(replica).ConfigureAwait(false)).IsPrimary)
        {
            if (_clock.GetElapsedTime(asked) > s_promotion)
            {
                throw new SwitchoverException(
                    $"{replica.Name} was not promoted within {s_promotion.TotalSeconds:0} s. Writes continue on the old primary.");
            }
            await Task.Delay(s_look, _clock, CancellationToken.None).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Waits until all nodes that answer report the new primary for the slot. The old primary must be one of these nodes.
    /// </summary>
    private async Task WaitForAgreementAsync(int slot, ClusterNodeState promoted, ClusterNodeState former,
        Dictionary<EndPoint, NodeLink> links)
    {
        var began = _clock.GetTimestamp();
        while (true)
        {
            var views = (await Task.WhenAll(links.Values.Select(l => AskAsync(l, CancellationToken.None)))
                .ConfigureAwait(false)).OfType<ClusterView>().ToList();
            var other = views.Find(v => !v.Nodes.Any(n => n.Id == promoted.Id && n.Serves(slot)));
            if (other is null && views.Exists(v => v.ReporterId == former.Id))
            {
                return;
            }
            if (_clock.GetElapsedTime(began) > PlannedSwitchoverOptions.AgreementTimeout)
            {
                var missing = other is null ? $"{former.Name}, the old primary, does not answer"
                    : $"{other.Self.Name} does not report it as the primary";
                throw new SwitchoverException($"{promoted.Name} was promoted, but {missing}.", promoted: true);
            }
            await Task.Delay(10 * s_look, _clock, CancellationToken.None).ConfigureAwait(false);
        }
    }
}
