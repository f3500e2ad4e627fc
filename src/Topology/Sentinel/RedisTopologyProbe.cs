using System.Net;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Topology;

/// <summary>
/// Checks that one server is the primary, that all others are in sync with it, and that every Sentinel agrees and can start a failover.
/// A standby region has no primary. One of its servers must replicate from the active region.
/// </summary>
/// <inheritdoc cref="DeploymentProbe" path="/param[@name='reachedAt']"/>
internal sealed class RedisTopologyProbe(RedisTopology topology, Func<RedisNode, RedisAddress>? reachedAt = null)
    : DeploymentProbe(topology, reachedAt)
{
    /// <summary>Returns the current primary. If it has just failed, the Sentinels may not have replaced it yet.</summary>
    /// <exception cref="InvalidOperationException">No node that responds knows the primary.</exception>
    public async Task<RedisNode> CurrentPrimaryAsync(CancellationToken cancellationToken = default)
    {
        var nodes = topology.Sentinels.Count > 0 ? topology.Sentinels : topology.Servers;
        var reports = await ReportAsync(cancellationToken, nodes);
        return PrimaryOf(reports) ?? throw new InvalidOperationException("No node that responds knows the primary.");
    }

    /// <summary>
    /// Returns the primary according to the newest Sentinel report, or else according to the servers; null if there is none.
    /// </summary>
    public RedisNode? PrimaryOf(NodeReports reports)
    {
        var newestView = reports.Values.Select(r => r?.Sentinel).MaxBy(s => s?.Epoch);
        if (newestView is not null)
        {
            return topology.NodeAt(newestView.Primary);
        }

        return topology.Servers.FirstOrDefault(n => reports.GetValueOrDefault(n) is { IsPrimary: true });
    }

    /// <summary>
    /// Sets the priority of each primary to 0, and raises it again once the server is a replica in sync. Call this every second.
    /// </summary>
    /// <remarks>
    /// A former primary can have a higher offset than the replicas, although it lacks the writes since the failover. Without this,
    /// Sentinel would prefer it in a second failover. The agent of a region does the same for its own servers.
    /// </remarks>
    public async Task UpdatePrioritiesAsync(NodeReports reports, CancellationToken cancellationToken)
    {
        if (topology.Sentinels.Count == 0 || topology.Options.Users is not null)
        {
            return;
        }

        await Task.WhenAll(topology.Servers.Select(UpdateAsync)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // The next call repeats a command that has failed.
        async Task UpdateAsync(RedisNode server)
        {
            var report = reports.GetValueOrDefault(server);
            if (report is { IsPrimary: true })
            {
                await ExecuteAsync(server, cancellationToken, "CONFIG", "SET", "replica-priority", 0);
            }
            else if (report is { LinkUp: true, Reading.Priority: 0 })
            {
                await ExecuteAsync(server, cancellationToken, "CONFIG", "SET", "replica-priority", 100);
            }
        }
    }

    /// <summary>Returns the first server's problem; null if all other servers are in sync with the primary.</summary>
    public string? FindServerProblem(RedisNode primary, NodeReports reports)
    {
        if (reports[primary] is not { IsPrimary: true } report)
        {
            return $"{primary.Name} is not yet the primary";
        }

        if (report.ReplicasInSync != topology.Replicas.Count)
        {
            return $"{primary.Name} has {report.ReplicasInSync} of {topology.Replicas.Count} replicas in sync";
        }

        foreach (var server in topology.Servers.Except([primary]))
        {
            if (reports[server] is not { LinkUp: true } replica || topology.NodeAt(replica.Primary) != primary)
            {
                return $"{server.Name} does not replicate from {primary.Name} yet";
            }
        }

        return null;
    }

    protected override string? FindProblem(NodeReports reports)
    {
        if (topology.Servers.Count == 0)
        {
            return null;
        }

        // A region is a standby only while no Sentinel monitors a primary, because a promotion configures them one at a time.
        if (topology.Options.Users is not null && topology.Sentinels.All(s => reports[s]!.IsIdle))
        {
            return FindStandbyProblem(reports);
        }

        if (PrimaryOf(reports) is not { } primary)
        {
            return "No node knows the primary";
        }

        var problem = FindServerProblem(primary, reports);
        foreach (var sentinel in topology.Sentinels)
        {
            problem ??= FindSentinelProblem(sentinel, reports[sentinel]!.Sentinel, primary);
        }

        return problem;
    }

    protected override async Task<RedisNodeReport> ReadAsync(RedisNode node, NodeLink link, CancellationToken cancellationToken)
    {
        if (node.Role == RedisRole.Sentinel)
        {
            try
            {
                var view = await SentinelView.ReadAsync(link, topology.Options.ServiceName, TimeProvider.System, cancellationToken);
                return new() { Sentinel = view };
            }
            catch (RedisServerException e) when (SentinelView.MonitorsNothing(e))
            {
                return new();
            }
        }

        if (node.Role == RedisRole.LockNode)
        {
            // Unlike INFO, this command fails while the node loads its data.
            await link.ExecuteAsync(cancellationToken, "PING");
        }

        var server = await ReadServerAsync(link, cancellationToken);
        return new RedisNodeReport
        {
            Reading = server,
            ReplicasInSync = server.Replication.InSync.Count(replica => IsOwn(replica.Node)),
        };
    }

    /// <summary>Returns false for a server in the other region. The Sentinels cannot log in there, so they report it as down.</summary>
    private bool IsOwn(EndPoint? node) => topology.Options.Users is null || topology.NodeAt(node) is not null;

    private string? FindStandbyProblem(NodeReports reports)
    {
        foreach (var server in topology.Servers)
        {
            var report = reports[server]!;
            if (report.IsPrimary)
            {
                return $"{server.Name} is a primary, but no Sentinel monitors it";
            }

            if (FindLinkProblem(server, report) is { } problem)
            {
                return problem;
            }
        }

        var mainReplicas = topology.Servers.Where(n => !IsOwn(reports[n]!.Primary)).ToList();
        return mainReplicas switch
        {
            [] => "no server replicates from the active region",
            [var one, var other, ..] =>
                $"{one.Name} and {other.Name} both replicate from another region, but only one of them should",
            _ => null,
        };
    }

    private string? FindSentinelProblem(RedisNode sentinel, SentinelView? view, RedisNode primary)
    {
        if (view is null)
        {
            return $"{sentinel.Name} monitors no primary";
        }

        if (topology.NodeAt(view.Primary) != primary || view.Flags != "master")
        {
            return $"{sentinel.Name} reports {view.Primary} as '{view.Flags}'";
        }

        // Any other flag means that the node is down or disconnected, or that a failover is in progress. Valkey keeps the flag master_down
        // long after the primary is available again.
        var listed = view.Listed.Where(n => IsOwn(n.Node)).ToList();
        var otherSentinels = listed.Count(n => n.Flags is "sentinel" or "sentinel,master_down");
        var replicas = listed.Count(n => n.Flags == "slave");
        if (replicas != topology.Replicas.Count
            || otherSentinels != topology.Sentinels.Count - 1
            || listed.Count != replicas + otherSentinels)
        {
            var nodes = listed.Select(n => $"{n.Node} as '{n.Flags}'");
            return $"{sentinel.Name} reports these nodes: {string.Join(", ", nodes)}";
        }

        return view.Obstacle is null ? null : $"{sentinel.Name} cannot start a failover: {view.Obstacle}";
    }
}
