using System.Globalization;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Promotes a replica with <c>CLUSTER FAILOVER</c>, which pauses writes until the replica has caught up.</summary>
/// <remarks>See https://redis.io/docs/latest/commands/cluster-failover/.</remarks>
internal sealed class ShardSwitchover(int slot, ConfigurationOptions options, ILogger logger, TimeProvider clock)
    : SwitchoverProcedure(options, logger, clock)
{
    // The wait starts again if the replica reconnects to its primary.
    private const int MaxWaitsForOldVotes = 2;

    // Redis itself cancels the switchover after 5 s.
    private const int PromotionTimeoutSeconds = 6;

    private readonly List<NodeLink> _nodes = [];

    // The cluster as the old primary saw it before the switchover.
    private ClusterView _before = null!;

    protected override async Task<NodeLink> FindServersAsync(CancellationToken cancellationToken)
    {
        var views = await FindNodesAsync(cancellationToken).ConfigureAwait(false);
        _before = FindViewOfPrimary(views);
        var replicas = _before.Nodes.Where(node => node.PrimaryId == _before.ReporterId && !node.IsFailed && !node.IsUnknown);
        Replicas.AddRange(replicas.Select(replica => LinkTo(replica.Address!)));
        return LinkTo(_before.Self.Address ?? throw new SwitchoverException("The primary does not know its own address."));
    }

    protected override async Task<(NodeLink, TimeSpan)> PromoteAsync(NodeLink primary, CancellationToken cancellationToken)
    {
        // Every replica is nearly up to date, and Redis lets the chosen one catch up.
        var replica = Replicas[0];
        await WaitForOldVotesToExpireAsync(replica, cancellationToken).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();

        // The replica can become the primary at any time from now on, so cancellation no longer has an effect.
        var start = Clock.GetTimestamp();
        await replica.ExecuteAsync(CancellationToken.None, "CLUSTER", "FAILOVER").ConfigureAwait(false);
        var promoted = await WaitForPromotionAsync(start, TimeSpan.FromSeconds(PromotionTimeoutSeconds)).ConfigureAwait(false)
            ?? throw new SwitchoverException(
                $"{replica.Name} did not report its promotion within {PromotionTimeoutSeconds} s. "
                + "Check which node is the primary before you try again.");
        return (promoted, Clock.GetElapsedTime(start));
    }

    protected override async Task<bool> IsAgreedAsync(NodeLink promoted)
    {
        var id = _before.Nodes.First(node => promoted.Node.Equals(node.Address)).Id;
        var views = await ReadViewsAsync(CancellationToken.None).ConfigureAwait(false);
        var hasOldPrimaryAnswered = views.Exists(view => view.ReporterId == _before.ReporterId);
        return hasOldPrimaryAnswered && views.TrueForAll(view => view.Nodes.Any(node => node.Id == id && node.Serves(slot)));
    }

    /// <summary>Asks the configured nodes, and all nodes that they report, for their view of the cluster.</summary>
    private async Task<List<ClusterView>> FindNodesAsync(CancellationToken cancellationToken)
    {
        _nodes.AddRange(Options.EndPoints.Select(LinkTo));
        var views = await ReadViewsAsync(cancellationToken).ConfigureAwait(false);
        var reported = views.SelectMany(view => view.Nodes).Where(node => !node.IsUnknown).Select(node => node.Address!);
        _nodes.AddRange(reported.Except(Options.EndPoints).Select(LinkTo));
        return await ReadViewsAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the views of the nodes that answer.</summary>
    private async Task<List<ClusterView>> ReadViewsAsync(CancellationToken cancellationToken)
    {
        var answers = await Task.WhenAll(_nodes.Select(TryReadAsync)).ConfigureAwait(false);
        return [.. answers.OfType<ClusterView>().DistinctBy(view => view.ReporterId)];

        async Task<ClusterView?> TryReadAsync(NodeLink link)
        {
            var replies = await link.TryAsync(cancellationToken, ["CLUSTER", "NODES"]).ConfigureAwait(false);
            return replies is [string text] ? ClusterView.Parse(text, link.Node) : null;
        }
    }

    /// <summary>
    /// Returns the view of the primary that serves a slot, if the cluster is able to elect a new one.
    /// </summary>
    private ClusterView FindViewOfPrimary(List<ClusterView> views)
    {
        if (views.Count == 0)
        {
            throw new SwitchoverException(
                "None of the cluster's nodes respond. Check the addresses and the credentials.");
        }

        var claims = new SlotClaims(Clock);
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
    /// <remarks>Otherwise, Redis 7.0 could count the old votes again, and the other nodes would ignore the new primary.</remarks>
    private async Task WaitForOldVotesToExpireAsync(NodeLink replica, CancellationToken cancellationToken)
    {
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

            var remaining = VoteLifetimeOf((object?[])replies[2]!) - ConnectionAgeOf((string)replies[1]!);
            if (remaining < TimeSpan.Zero)
            {
                return;
            }

            if (waits == MaxWaitsForOldVotes)
            {
                throw new SwitchoverException(
                    $"Replica {replica.Name} is not ready: it does not stay connected to its primary.");
            }

            Logger.LogInformation(
                "{Replica} may have won an election recently. The switchover will start in {Seconds:0} s.",
                replica.Name,
                remaining.TotalSeconds);

            // The age is rounded down to whole seconds.
            await Task.Delay(remaining + TimeSpan.FromSeconds(1), Clock, cancellationToken).ConfigureAwait(false);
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
}
