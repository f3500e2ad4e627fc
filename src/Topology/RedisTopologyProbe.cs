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
    public async Task<RedisNode> CurrentPrimaryAsync(CancellationToken token = default)
        => PrimaryOf((await ReportAsync(token, topology.Sentinels.Count > 0 ? topology.Sentinels : topology.Servers))!)
            ?? throw new InvalidOperationException("No node that responds knows the primary.");

    /// <summary>
    /// Returns the primary according to the newest Sentinel report, or else according to the servers; null if there is none.
    /// </summary>
    public RedisNode? PrimaryOf(IReadOnlyDictionary<RedisNode, RedisNodeReport?> reports)
        => reports.Values.Select(r => r?.Sentinel).MaxBy(s => s?.Epoch) is { } newest ? topology.NodeAt(newest.Primary)
            : topology.Servers.FirstOrDefault(n => reports.GetValueOrDefault(n) is { IsPrimary: true });

    /// <summary>Returns the first server's problem; null if all other servers are in sync with the primary.</summary>
    public string? MissingServers(RedisNode primary, IReadOnlyDictionary<RedisNode, RedisNodeReport?> reports)
        => reports[primary] is not { IsPrimary: true, ReplicasInSync: var inSync } ? $"{primary.Name} is not yet the primary"
            : inSync != topology.Replicas.Count ? $"{primary.Name} has {inSync} of {topology.Replicas.Count} replicas in sync"
            : FirstOf(topology.Servers.Except([primary]).Select(server =>
                reports[server] is { LinkUp: true } report && topology.NodeAt(report.Primary) == primary ? null
                    : $"{server.Name} does not replicate from {primary.Name} yet"));

    protected override string? Missing(IReadOnlyDictionary<RedisNode, RedisNodeReport> reports)
        => topology.Servers.Count == 0 ? null
            // A region is a standby only while no Sentinel monitors a primary, because a promotion configures them one at a time.
            : topology.Options.Users is not null && topology.Sentinels.All(s => reports[s].IsIdle) ? MissingStandby(reports)
            : PrimaryOf(reports!) is not { } primary ? "No node knows the primary"
            : MissingServers(primary, reports!)
                ?? FirstOf(topology.Sentinels.Select(s => MissingSentinel(s, reports[s].Sentinel, primary)));

    protected override async Task<RedisNodeReport> ReadAsync(RedisNode node, NodeLink link, CancellationToken token)
    {
        if (node.Role == RedisRole.Sentinel)
        {
            try
            {
                return new() { Sentinel = await SentinelView.ReadAsync(link, topology.Options.ServiceName, TimeProvider.System, token) };
            }
            catch (RedisServerException e) when (SentinelView.MonitorsNothing(e))
            {
                return new();
            }
        }
        if (node.Role == RedisRole.LockNode)
        {
            // Unlike INFO, this command fails while the node loads its data.
            await link.ExecuteAsync(token, "PING");
        }
        var server = await ReplicationInfo.ReadAsync(link, token);
        return new() { Server = server, ReplicasInSync = server.InSync.Count(r => IsOwn(r.Node)) };
    }

    /// <summary>Returns false for a server in the other region. The Sentinels cannot log in there, so they report it as down.</summary>
    private bool IsOwn(EndPoint? node) => topology.Options.Users is null || topology.NodeAt(node) is not null;

    private string? MissingStandby(IReadOnlyDictionary<RedisNode, RedisNodeReport> reports)
        => FirstOf(topology.Servers.Select(n => reports[n].IsPrimary ? $"{n.Name} is a primary, but no Sentinel monitors it"
            : Unlinked(n, reports[n])))
            ?? topology.Servers.Where(n => !IsOwn(reports[n].Primary)).ToList() switch
            {
                [] => "no server replicates from the active region",
                [var one, var other, ..] => $"{one.Name} and {other.Name} both replicate from another region, but only one of them should",
                _ => null,
            };

    private string? MissingSentinel(RedisNode sentinel, SentinelView? view, RedisNode primary)
    {
        if (view is null)
        {
            return $"{sentinel.Name} monitors no primary";
        }
        var listed = view.Listed.Where(n => IsOwn(n.Node)).ToList();
        // Any other flag means that the node is down or disconnected, or that a failover is in progress. Valkey keeps the flag master_down
        // long after the primary is available again.
        var others = listed.Count(n => n.Flags is "sentinel" or "sentinel,master_down");
        var replicas = listed.Count(n => n.Flags == "slave");
        return topology.NodeAt(view.Primary) != primary || view.Flags != "master"
            ? $"{sentinel.Name} reports {view.Primary} as '{view.Flags}'"
            : replicas != topology.Replicas.Count || others != topology.Sentinels.Count - 1 || listed.Count != replicas + others
                ? $"{sentinel.Name} reports these nodes: {string.Join(", ", listed.Select(n => $"{n.Node} as '{n.Flags}'"))}"
            : view.Obstacle is { } obstacle ? $"{sentinel.Name} cannot start a failover: {obstacle}"
            : null;
    }
}
