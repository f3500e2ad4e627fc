using AspireRedis.Coordination;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about Sentinels and failover.</summary>
internal static class SentinelRules
{
    private const int MinSentinels = 3;

    private static readonly TimeSpan s_minDownAfter = TimeSpan.FromSeconds(2);

    public static IReadOnlyList<Rule> All { get; } =
    [
        new(
            "no-sentinels",
            Severity.Error,
            "When the primary is lost, nothing promotes a replica, and services do not find the new primary.",
            "run three Sentinels and use the connection string HOST:PORT,HOST:PORT,HOST:PORT,serviceName=SERVICE",
            FindReplicasWithoutSentinels),
        new(
            "few-sentinels",
            Severity.Error,
            "A failover needs a majority of the Sentinels. "
            + "With fewer than three Sentinels, the loss of one makes a failover impossible.",
            "run three Sentinels on separate machines",
            FindTooFewSentinels),
        new(
            "no-failover",
            Severity.Error,
            "If the primary is lost now, no replica takes over.",
            "start the missing Sentinels, or remove them with SENTINEL RESET SERVICE on one Sentinel after another",
            Rule.Sentinels(s => s.FailoverObstacle is not null, s => s.FailoverObstacle!)),
        new(
            "quorum",
            Severity.Warning,
            "Below a majority, one isolated Sentinel can start a failover. "
            + "Above it, the loss of one Sentinel can prevent a failover.",
            "SENTINEL SET SERVICE quorum MAJORITY on each Sentinel",
            Rule.Sentinels(
                s => s.Quorum != MajorityOf(s.Known),
                s => $"the quorum is {s.Quorum}, and a majority of {s.Known} Sentinels is {MajorityOf(s.Known)}")),
        new(
            "down-after",
            Severity.Warning,
            "A second failover can immediately follow the first one and lose acknowledged writes.",
            "SENTINEL SET SERVICE down-after-milliseconds 2000 on each Sentinel",
            Rule.Sentinels(
                s => s.DownAfter < s_minDownAfter,
                s => $"it considers the primary down after {Size.Of(s.DownAfter)}")),
        new(
            "priority",
            Severity.Error,
            "Sentinel compares priorities before it compares data. "
            + "A replica that returns from an outage can be promoted instead of one that has every durable write.",
            "CONFIG SET replica-priority 100 on each replica, or 0 on one that must not be promoted",
            OnlyWithSentinels(Rule.Setting("replica-priority", value => ServerRules.CheckPriority(value) is not null))),
        new(
            "former-primary",
            Severity.Warning,
            "After a failover, this server can return with a higher offset than the replicas that have every durable "
            + "write. Sentinel would prefer it in a second failover.",
            "keep replica-priority at 0 on each primary until it is a replica in sync; see docs/guides/availability.md",
            OnlyWithSentinels(Rule.Servers(
                s => s.IsPrimary && s.Number("replica-priority") > 0,
                _ => "it is a primary, and its replica-priority is not 0"))),
        new(
            "one-machine",
            Severity.Error,
            "A failure of this machine stops a majority of the Sentinels, or every copy of the data.",
            "distribute the servers and the Sentinels over three machines",
            FindSharedMachines),
    ];

    private static int MajorityOf(int count) => (count / 2) + 1;

    private static FaultSearch OnlyWithSentinels(FaultSearch search)
        => deployment => deployment.Service is null ? [] : search(deployment);

    private static IEnumerable<Fault> FindReplicasWithoutSentinels(Deployment deployment)
    {
        if (deployment is { Service: null, Cluster: null } && deployment.Replicas.Any())
        {
            yield return new Fault("the connection string", "it lists no Sentinels");
        }
    }

    private static IEnumerable<Fault> FindTooFewSentinels(Deployment deployment)
    {
        var count = deployment.Sentinels.Max(s => (int?)s.Known);
        if (count < MinSentinels)
        {
            yield return new Fault(deployment.Service!, $"Sentinels: {count}");
        }
    }

    private static IEnumerable<Fault> FindSharedMachines(Deployment deployment)
    {
        var sentinels = deployment.Sentinels.Where(s => !s.IsLocal).Select(s => s.Address);
        var servers = deployment.Servers.Where(s => !s.IsLocal).Select(s => s.Address);
        return
        [
            .. OnOneMachine(sentinels, MajorityOf(deployment.Sentinels.Count), "Sentinels"),
            .. OnOneMachine(servers, deployment.Servers.Count, "servers"),
        ];
    }

    private static IEnumerable<Fault> OnOneMachine(IEnumerable<string> addresses, int criticalCount, string kind)
    {
        foreach (var (host, count) in addresses.CountBy(address => address[..address.LastIndexOf(':')]))
        {
            if (count > 1 && count >= criticalCount)
            {
                yield return new Fault(host, $"{count} {kind} are on one machine");
            }
        }
    }
}
