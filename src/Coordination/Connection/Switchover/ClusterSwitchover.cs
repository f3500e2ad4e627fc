using System.Diagnostics;
using System.Globalization;
using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Promotes a replica of a Redis Cluster shard without losing a write, for example before maintenance. It uses
/// <c>CLUSTER FAILOVER</c>: the old primary pauses writes until the replica has caught up.
/// </summary>
/// <remarks>
/// <para>
/// Writes from this library wait during the switchover and then continue on the new primary. If the replica is not
/// promoted within 5 s, Redis cancels the switchover, and writes continue on the old primary.
/// </para>
/// <para>
/// If the replica has won an election recently, the call first waits for up to four times <c>cluster-node-timeout</c>.
/// Without this, Redis 7.0 could count the old votes again. The other nodes would then ignore the new primary, and
/// writes would be paused for 5 s.
/// </para>
/// <para>
/// The user needs permission for <c>CLUSTER</c>, <c>ROLE</c>, <c>CLIENT LIST</c> and <c>CONFIG GET</c> on all nodes.
/// See https://redis.io/docs/latest/commands/cluster-failover/.
/// </para>
/// <para>Safe for concurrent use. If two switchovers of the same shard run at the same time, one of them fails.</para>
/// </remarks>
public sealed class ClusterSwitchover
{
    // The wait starts again if the replica reconnects to its primary.
    private const int MaxWaitsForOldVotes = 2;

    private static readonly TimeSpan s_replyTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(10);

    // Redis itself cancels the switchover after 5 s.
    private static readonly TimeSpan s_promotionTimeout = TimeSpan.FromSeconds(6);

    private readonly TimeProvider _clock;
    private readonly ConfigurationOptions _options;
    private readonly ILogger _logger;

    /// <summary>
    /// Initializes a new instance of the <see cref="ClusterSwitchover"/> class. <see cref="RunAsync"/> connects to the
    /// servers.
    /// </summary>
    /// <param name="options">The addresses of some cluster nodes, and the credentials.</param>
    /// <param name="logger">The logger.</param>
    /// <param name="clock">The clock for pauses and time limits; null for the system clock.</param>
    public ClusterSwitchover(
        ConfigurationOptions options,
        ILogger<ClusterSwitchover> logger,
        TimeProvider? clock = null)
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
    /// The options; null for the defaults. <see cref="PlannedSwitchoverOptions.MaxPause"/> has no effect here, because
    /// Redis itself ends the pause after 5 s.
    /// </param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It has no effect once the replica has been asked to become the
    /// primary.
    /// </param>
    /// <returns>The old primary, the new primary, and the maximum time for which writes were paused.</returns>
    /// <exception cref="SwitchoverException">
    /// The switchover failed, or the nodes did not agree on the new primary in time.
    /// </exception>
    /// <exception cref="OperationCanceledException">
    /// The switchover was cancelled before it started. Writes continue on the old primary.
    /// </exception>
    public async Task<PlannedSwitchoverResult> RunAsync(
        RedisKey key,
        PlannedSwitchoverOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        options ??= new PlannedSwitchoverOptions();
        options.Validate();
        using var activity = CoordinationDiagnostics.StartClientSpan("redis switchover");
        var start = _clock.GetTimestamp();
        var links = new Dictionary<EndPoint, NodeLink>();
        try
        {
            var views = await FindNodesAsync(links, cancellationToken).ConfigureAwait(false);
            var slot = KeySlot.Of(key);
            var (from, replica) = await FindReplicaAsync(slot, views, links, cancellationToken).ConfigureAwait(false);
            activity?.SetTag("redis.failover.from", EndPointCollection.ToString(from.Address!));

            var replicaLink = links[replica.Address!];
            await WaitForOldVotesToExpireAsync(replicaLink, cancellationToken).ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();

            // The replica can become the primary at any time from now on, so cancellation no longer has an effect.
            var requestedAt = _clock.GetTimestamp();
            await replicaLink.ExecuteAsync(CancellationToken.None, "CLUSTER", "FAILOVER").ConfigureAwait(false);
            activity?.AddEvent(new ActivityEvent("asked"));
            await WaitForPromotionAsync(replicaLink).ConfigureAwait(false);
            var paused = _clock.GetElapsedTime(requestedAt);
            activity?.SetTag("redis.failover.to", EndPointCollection.ToString(replica.Address!));

            await WaitForAgreementAsync(slot, replica, from, links).ConfigureAwait(false);
            var result = new PlannedSwitchoverResult(
                from.Address!,
                replica.Address!,
                paused,
                _clock.GetElapsedTime(start));
            _logger.LogInformation(
                "{To} has replaced {From} as the primary. Writes were paused for at most {Paused:0} ms.",
                EndPointCollection.ToString(result.To),
                EndPointCollection.ToString(result.From),
                paused.TotalMilliseconds);
            return result;
        }
        catch (Exception e) when (e.IsRedisError())
        {
            activity.Fail(e);
            throw new SwitchoverException(
                "A Redis node failed during the switchover. Check which node is the primary before you try again. "
                + e.Message,
                promoted: false,
                e);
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
    private async Task<List<ClusterView>> FindNodesAsync(
        Dictionary<EndPoint, NodeLink> links,
        CancellationToken cancellationToken)
    {
        var views = new List<ClusterView>();
        var unvisited = _options.EndPoints.ToList();
        while (unvisited.Count > 0)
        {
            foreach (var node in unvisited)
            {
                links.Add(node, new NodeLink(node, reachedAt: null, _options, s_replyTimeout));
            }

            var reads = unvisited.Select(node => TryReadViewAsync(links[node], cancellationToken));
            var answers = await Task.WhenAll(reads).ConfigureAwait(false);
            views.AddRange(answers.OfType<ClusterView>());
            unvisited = views
                .SelectMany(view => view.Nodes)
                .Where(node => !node.IsUnknown)
                .Select(node => node.Address!)
                .Except(links.Keys)
                .ToList();
        }

        return [.. views.DistinctBy(view => view.ReporterId)];
    }

    private static async Task<ClusterView?> TryReadViewAsync(NodeLink link, CancellationToken cancellationToken)
    {
        var replies = await link.TryAsync(cancellationToken, ["CLUSTER", "NODES"]).ConfigureAwait(false);
        return replies is [string text] ? ClusterView.Parse(text, link.Node) : null;
    }

    /// <summary>Returns the primary that serves a slot, and the replica that is the most up to date.</summary>
    private async Task<(ClusterNodeState Primary, ClusterNodeState Replica)> FindReplicaAsync(
        int slot,
        List<ClusterView> views,
        Dictionary<EndPoint, NodeLink> links,
        CancellationToken cancellationToken)
    {
        var primaryView = FindViewOfPrimary(slot, views);
        var primary = primaryView.Self;
        if (primary.Address is null)
        {
            throw new SwitchoverException("The primary does not know its own address.");
        }

        var primaryRole = await NodeRole.ReadAsync(links[primary.Address], cancellationToken).ConfigureAwait(false);
        var replicas = primaryView.Nodes.Where(
            node => node.PrimaryId == primary.Id && !node.IsFailed && !node.IsUnknown);
        ClusterNodeState? best = null;
        var bestOffset = -1L;
        foreach (var replica in replicas)
        {
            var role = await NodeRole.ReadAsync(links[replica.Address!], cancellationToken).ConfigureAwait(false);
            var lag = primaryRole.Offset - role.Offset;
            if (!role.IsLinked || lag > PlannedSwitchoverOptions.MaxLagBytes)
            {
                var reason = role.IsLinked ? $"{lag} bytes behind" : "not in sync";
                throw new SwitchoverException($"Replica {replica.Name} is not ready: {reason}.");
            }

            if (role.Offset > bestOffset)
            {
                best = replica;
                bestOffset = role.Offset;
            }
        }

        if (best is null)
        {
            throw new SwitchoverException($"{primary.Name} has no replica that could replace it.");
        }

        return (primary, best);
    }

    /// <summary>
    /// Returns the view of the primary that serves a slot, if the cluster is able to elect a new one.
    /// </summary>
    private ClusterView FindViewOfPrimary(int slot, List<ClusterView> views)
    {
        if (views.Count == 0)
        {
            throw new SwitchoverException(
                "None of the cluster's nodes respond. Check the addresses and the credentials.");
        }

        var claims = new SlotClaims(_clock);
        foreach (var view in views)
        {
            claims.Apply(view);
        }

        var owner = claims.OwnerOf(slot) ?? throw new SwitchoverException($"No node serves slot {slot}.");
        var voters = views
            .SelectMany(view => view.Nodes)
            .Where(node => node.IsPrimary && node.Slots.Count > 0)
            .Select(node => node.Id)
            .ToHashSet();
        if (views.Count(view => voters.Contains(view.ReporterId)) <= voters.Count / 2)
        {
            throw new SwitchoverException(
                "Too few primaries answer. A majority of them must vote for the new primary.");
        }

        var primaryView = views.Find(view => view.ReporterId == owner)
            ?? throw new SwitchoverException(
                "The primary of the shard does not answer. Try again when it is available.");
        foreach (var view in views)
        {
            if (!view.Nodes.Any(node => node.Id == owner && node.IsPrimary))
            {
                throw new SwitchoverException(
                    $"Node {view.ReporterId} does not report {owner} as a primary. Try again in a moment.");
            }
        }

        return primaryView;
    }

    /// <summary>
    /// Waits until Redis no longer counts the votes from the replica's last election. That election ended before the
    /// replica connected to its current primary, so it is enough to check the age of this connection.
    /// </summary>
    private async Task WaitForOldVotesToExpireAsync(NodeLink replica, CancellationToken cancellationToken)
    {
        TimeSpan? voteLifetime = null;
        for (var waits = 0; ; waits++)
        {
            var replies = await replica.PipelineAsync(
                cancellationToken,
                ["CLUSTER", "INFO"],
                ["CLIENT", "LIST", "TYPE", "master"],
                ["CONFIG", "GET", "cluster-node-timeout"]).ConfigureAwait(false);
            var info = (string)replies[0]!;
            if (!info.Contains("cluster_stats_messages_auth-req_sent:", StringComparison.Ordinal))
            {
                return;
            }

            voteLifetime ??= VoteLifetimeOf((object?[])replies[2]!);
            var remaining = voteLifetime.Value - ConnectionAgeOf((string)replies[1]!);
            if (remaining < TimeSpan.Zero)
            {
                return;
            }

            if (waits == MaxWaitsForOldVotes)
            {
                throw new SwitchoverException(
                    $"Replica {replica.Name} is not ready: it does not stay connected to its primary.");
            }

            _logger.LogInformation(
                "{Replica} may have won an election recently. The switchover will start in {Seconds:0} s.",
                replica.Name,
                remaining.TotalSeconds);

            // The age is rounded down to whole seconds.
            await Task.Delay(remaining + TimeSpan.FromSeconds(1), _clock, cancellationToken).ConfigureAwait(false);
        }
    }

    private static TimeSpan VoteLifetimeOf(object?[] nodeTimeoutSetting)
    {
        // Redis uses the same time limit: four times the node timeout, but at least four seconds.
        var nodeTimeout = long.Parse((string)nodeTimeoutSetting[1]!, CultureInfo.InvariantCulture);
        return TimeSpan.FromMilliseconds(4 * Math.Max(1000, nodeTimeout));
    }

    private static TimeSpan ConnectionAgeOf(string clientList)
    {
        const string Prefix = "age=";
        var age = Array.Find(clientList.Split(' '), word => word.StartsWith(Prefix, StringComparison.Ordinal));
        if (age is null)
        {
            return TimeSpan.Zero;
        }

        return TimeSpan.FromSeconds(long.Parse(age.AsSpan(Prefix.Length), CultureInfo.InvariantCulture));
    }

    private async Task WaitForPromotionAsync(NodeLink replica)
    {
        var requestedAt = _clock.GetTimestamp();
        while (!(await NodeRole.ReadAsync(replica).ConfigureAwait(false)).IsPrimary)
        {
            if (_clock.GetElapsedTime(requestedAt) > s_promotionTimeout)
            {
                throw new SwitchoverException(
                    $"{replica.Name} was not promoted within {s_promotionTimeout.TotalSeconds:0} s. "
                    + "Writes continue on the old primary.");
            }

            await Task.Delay(s_pollInterval, _clock, CancellationToken.None).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Waits until all nodes that answer report the new primary for the slot. The old primary must be one of these
    /// nodes.
    /// </summary>
    private async Task WaitForAgreementAsync(
        int slot,
        ClusterNodeState promoted,
        ClusterNodeState former,
        Dictionary<EndPoint, NodeLink> links)
    {
        var start = _clock.GetTimestamp();
        while (true)
        {
            var reads = links.Values.Select(link => TryReadViewAsync(link, CancellationToken.None));
            var answers = await Task.WhenAll(reads).ConfigureAwait(false);
            var views = answers.OfType<ClusterView>().ToList();
            var other = views.Find(view => !view.Nodes.Any(node => node.Id == promoted.Id && node.Serves(slot)));
            if (other is null && views.Exists(view => view.ReporterId == former.Id))
            {
                return;
            }

            if (_clock.GetElapsedTime(start) > PlannedSwitchoverOptions.AgreementTimeout)
            {
                var missing = other is null
                    ? $"{former.Name}, the old primary, does not answer"
                    : $"{other.Self.Name} does not report it as the primary";
                throw new SwitchoverException($"{promoted.Name} was promoted, but {missing}.", promoted: true);
            }

            await Task.Delay(10 * s_pollInterval, _clock, CancellationToken.None).ConfigureAwait(false);
        }
    }
}
