using AspireRedis.Coordination;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>The severity of a problem.</summary>
internal enum Severity
{
    /// <summary>The problem costs performance, or makes the next failure worse.</summary>
    Warning,

    /// <summary>Data can be lost or exposed, or the shop rejects orders.</summary>
    Error,
}

/// <summary>A rule that finds one kind of problem in a deployment.</summary>
/// <param name="Id">The identifier for scripts and documentation.</param>
/// <param name="Severity">The severity of the problem.</param>
/// <param name="Reason">The effect of the problem.</param>
/// <param name="Fix">The fix. <c>SERVICE</c> is a placeholder for the service name in Sentinel.</param>
/// <param name="Find">Returns each occurrence of the problem.</param>
internal sealed record Rule(
    string Id,
    Severity Severity,
    string Reason,
    string Fix,
    FaultSearch Find)
{
    /// <summary>Gets all rules, in the order of the report.</summary>
    public static IReadOnlyList<Rule> All { get; } =
    [
        .. MemoryRules.All,
        .. PersistenceRules.All,
        .. ReplicationRules.All,
        .. SentinelRules.All,
        .. ClusterRules.All,
        .. AccessRules.All,
        .. GeneralRules.All,
    ];

    /// <summary>
    /// Applies all rules and returns the findings, errors first. If several nodes have the same problem, they share a finding.
    /// </summary>
    public static IReadOnlyList<Finding> Examine(Deployment deployment)
    {
        List<Finding> findings = [];
        var rules = deployment.Cluster is null ? All.Except(ClusterRules.All) : All;
        foreach (var rule in rules.OrderByDescending(rule => rule.Severity))
        {
            var fix = rule.Fix.Replace("SERVICE", deployment.Service ?? "SERVICE", StringComparison.Ordinal);
            foreach (var places in rule.Find(deployment).GroupBy(fault => fault.What, fault => fault.Where))
            {
                findings.Add(new Finding(rule, places.Key, [.. places], fix));
            }
        }

        return findings;
    }

    /// <summary>Returns a search for the servers that meet a condition.</summary>
    public static FaultSearch Servers(Func<Server, bool> when, Func<Server, string> describe)
        => deployment => deployment.Servers.Where(when).Select(server => new Fault(server.Address, describe(server)));

    /// <summary>Returns a search for the Sentinels that meet a condition.</summary>
    public static FaultSearch Sentinels(
        Func<Sentinel, bool> when,
        Func<Sentinel, string> describe)
        => deployment => deployment.Sentinels.Where(when).Select(node => new Fault(node.Address, describe(node)));

    /// <summary>Returns a search for the servers on which a numeric setting has a wrong value.</summary>
    public static FaultSearch Setting(string name, Func<long?, bool> isWrong)
        => Servers(server => isWrong(server.Number(name)), server => $"{name} is {server.Setting(name)}");

    /// <summary>Returns a search that can find several problems on each server.</summary>
    public static FaultSearch EachServer(Func<Server, IEnumerable<string>> findProblems)
        => deployment => deployment.Servers.SelectMany(findProblems, (server, problem) => new Fault(server.Address, problem));

    /// <summary>Returns a search that applies one of the rules that the services and the AppHost also use.</summary>
    public static FaultSearch Shared(ServerRule rule)
        => EachServer(server => server.Problems.Where(p => p.Rule == rule).Select(p => $"it {p.Description}"));
}

/// <summary>Returns each occurrence of one kind of problem.</summary>
internal delegate IEnumerable<Fault> FaultSearch(Deployment deployment);

/// <summary>One occurrence of a problem.</summary>
/// <param name="Where">The node or setting.</param>
/// <param name="What">A description of the problem.</param>
internal sealed record Fault(string Where, string What);

/// <summary>A problem with all its occurrences.</summary>
/// <param name="Rule">The rule that found the problem.</param>
/// <param name="What">A description of the problem.</param>
/// <param name="Where">The nodes or settings.</param>
/// <param name="Fix">The fix.</param>
internal sealed record Finding(Rule Rule, string What, IReadOnlyList<string> Where, string Fix);
