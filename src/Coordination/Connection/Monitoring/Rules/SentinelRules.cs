using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;
using static AspireRedis.Coordination.ServerRule;

namespace AspireRedis.Coordination;

/// <summary>Rules that apply only to a deployment with Sentinels.</summary>
internal static class SentinelRules
{
    private static readonly TimeSpan s_minDownAfter = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_maxDownAfter = RedisPrimary.DefaultRetryTimeout;
    private static readonly TimeSpan s_maxFailoverTimeout = TimeSpan.FromSeconds(15);

    public static IReadOnlyList<ServerRule> All { get; } =
    [
        new(
            "no-failover",
            "If the primary fails now, no replica takes over. "
            + "Start the missing Sentinels, or remove them with SENTINEL RESET.",
            When(
                facts => facts.Sentinels.All(view => view.Obstacle is not null),
                Sentinels(_ => true, view => $"cannot start a failover: {view.Obstacle}"))),
        new(
            "few-sentinels",
            "The loss of one Sentinel makes a failover impossible. Run three Sentinels with a quorum of 2.",
            Sentinels(view => view.Others.Count < view.Majority, view => $"needs {view.Majority} of {view.Others.Count + 1} votes")),
        new(
            "quorum",
            "A minority of the Sentinels can replace a healthy primary. Set the quorum to a majority on each Sentinel.",
            Sentinels(view => view.Quorum < view.Majority, view => $"has a quorum of {view.Quorum} instead of {view.Majority}")),
        new(
            "down-after",
            "A second failover can follow the first one at once, and lose durable writes. "
            + "Set down-after-milliseconds to 2000 on each Sentinel.",
            Sentinels(
                view => view.DownAfter < s_minDownAfter,
                view => $"has down-after-milliseconds {view.DownAfter.TotalMilliseconds}")),
        new(
            "slow-failover",
            "Requests fail if a failover takes more than 5 s. After a failed vote, the Sentinels wait twice the failover-timeout. "
            + "Set down-after-milliseconds to 2000 and failover-timeout to 5000 on each Sentinel.",
            Sentinels(
                view => view.DownAfter > s_maxDownAfter || view.FailoverTimeout > s_maxFailoverTimeout,
                view => $"has down-after-milliseconds {view.DownAfter.TotalMilliseconds} "
                    + $"and failover-timeout {view.FailoverTimeout.TotalMilliseconds}")),
        new(
            "no-candidate",
            "Sentinel cannot promote any replica. Set replica-priority to 100 on the replicas that are in sync.",
            When(facts => PrioritiesOf(facts).All(replica => replica.Priority == 0), Priorities(_ => true))),
        new(
            "priority",
            "Sentinel compares priorities first, so it can promote a replica that lacks durable writes. "
            + "Set replica-priority to 100, or to 0 on a replica that must not be promoted.",
            Priorities(priority => priority is not (0 or ReportedReplica.DefaultPriority))),
        new(
            "former-primary",
            "A second failover can promote a former primary that lacks durable writes. "
            + "Keep its replica-priority at 0 until it is a replica in sync; see docs/guides/availability.md.",
            When(facts => facts.HasSentinels, Servers(
                s => s.Replication.IsPrimary && s.Settings.FindNumber("replica-priority") > 0,
                s => $"is the primary, and has replica-priority {s.Settings["replica-priority"]}"))),
        new(
            "one-machine",
            "The loss of this machine makes a failover impossible. Distribute the nodes over three machines.",
            FindSharedMachines),
    ];

    private static ProblemSearch Sentinels(Func<SentinelView, bool> isWrong, Func<SentinelView, string> describe)
        => facts => facts.Sentinels.Where(isWrong).Select(view => new ServerProblem($"Sentinel {view.Reporter}", describe(view)));

    private static ProblemSearch Priorities(Func<long, bool> isWrong) => facts => PrioritiesOf(facts)
        .Where(replica => isWrong(replica.Priority))
        .Select(replica => new ServerProblem(replica.Node, $"has replica-priority {replica.Priority}"));

    private static IEnumerable<(string Node, long Priority)> PrioritiesOf(DeploymentFacts facts)
    {
        foreach (var replica in facts.Sentinels.SelectMany(view => view.Replicas))
        {
            // A Sentinel's report can be ten seconds older than the replica's own.
            var node = EndPointCollection.ToString(replica.Node);
            var reading = facts.Servers.FirstOrDefault(server => server.Node == node);
            yield return (node, reading?.Priority ?? replica.Priority);
        }
    }

    private static IEnumerable<ServerProblem> FindSharedMachines(DeploymentFacts facts)
    {
        foreach (var view in facts.Sentinels)
        {
            List<EndPoint> servers = [view.Primary, .. view.Replicas.Select(replica => replica.Node)];
            foreach (var host in HostsWith(servers.Count, servers))
            {
                yield return new(host, "runs all servers");
            }

            foreach (var host in HostsWith(view.Majority, view.Others.Select(other => other.Node)))
            {
                yield return new(host, "runs a majority of the Sentinels");
            }
        }
    }

    // Loopback addresses belong to a developer's machine.
    private static IEnumerable<string> HostsWith(int minCount, IEnumerable<EndPoint> nodes) => nodes
        .Where(node => !LocalServer.IsLoopback(node))
        .CountBy(node => NodeAddress.HostAndPort(node).Host)
        .Where(host => host.Value > 1 && host.Value >= minCount)
        .Select(host => host.Key);
}
