namespace AspireRedis.Coordination;

/// <summary>
/// Finds one way in which a deployment can lose data, become unavailable, or be open to strangers. The release check, the
/// health check <c>redis-server</c>, the AppHost's dashboard and the doctor all use these rules. A rule finds nothing if its facts
/// are unknown.
/// </summary>
/// <param name="Id">The identifier for scripts and documentation.</param>
/// <param name="Advice">The effect of the problem, and its fix.</param>
/// <param name="Find">Returns each occurrence of the problem.</param>
/// <param name="Level">The effect of the problem on the start of a service.</param>
internal sealed record ServerRule(string Id, string Advice, ProblemSearch Find, RuleLevel Level = RuleLevel.Reports)
{
    /// <summary>The start of the key of each finding about the servers.</summary>
    public const string KeyPrefix = "server:";

    public static IReadOnlyList<ServerRule> All { get; } =
        [.. RefusalRules.All, .. ResourceRules.All, .. ReplicationRules.All, .. SentinelRules.All, .. ClusterRules.All, .. AccessRules.All];

    /// <summary>Applies all rules, and returns one finding for each rule that is broken.</summary>
    public static List<Finding> Examine(DeploymentFacts facts) => [.. All.Select(rule => rule.Apply(facts)).OfType<Finding>()];

    /// <summary>Returns the rules that are broken.</summary>
    public static List<ServerRule> BrokenBy(DeploymentFacts facts) => [.. All.Where(rule => rule.Find(facts).Any())];

    /// <summary>Returns a finding about the servers, which also holds for every other service.</summary>
    public static Finding About(string id, string text, FindingSeverity severity = FindingSeverity.Warning)
        => new(severity, "Servers", KeyPrefix + id, text) { View = "servers" };

    /// <summary>Returns a search for the servers that meet a condition.</summary>
    public static ProblemSearch Servers(Func<ServerReading, bool> isWrong, Func<ServerReading, string> describe)
        => facts => facts.Servers.Where(isWrong).Select(server => new ServerProblem(server.Node, describe(server)));

    /// <summary>Returns a search for the servers on which a numeric setting has a wrong value.</summary>
    public static ProblemSearch Setting(string name, Func<long, bool> isWrong) => Servers(
        server => server.Settings.FindNumber(name) is { } value && isWrong(value),
        server => $"has {name} {server.Settings[name]}");

    /// <summary>Returns a search that applies only to some deployments.</summary>
    public static ProblemSearch When(Func<DeploymentFacts, bool> applies, ProblemSearch search)
        => facts => applies(facts) ? search(facts) : [];

    public List<ServerProblem> ListProblems(DeploymentFacts facts) => [.. Find(facts).Distinct()];

    /// <summary>Returns null if the rule holds. The finding is a failure only at the level <see cref="RuleLevel.RefusesStart"/>.</summary>
    public Finding? Apply(DeploymentFacts facts)
    {
        var problems = ListProblems(facts);
        var severity = Level == RuleLevel.RefusesStart ? FindingSeverity.Failure : FindingSeverity.Warning;
        return problems is [] ? null : About(Id, string.Join(' ', problems), severity) with { Remedy = Advice };
    }
}

/// <summary>Specifies what the release check does about a broken <see cref="ServerRule"/>.</summary>
internal enum RuleLevel
{
    /// <summary>The service starts.</summary>
    Reports,

    /// <summary>The server can lose commits, so a new release is refused. A release that was admitted before starts.</summary>
    RefusesRelease,

    /// <summary>The library cannot work with the server, so each start is refused.</summary>
    RefusesStart,
}

/// <summary>Returns each occurrence of one kind of problem.</summary>
internal delegate IEnumerable<ServerProblem> ProblemSearch(DeploymentFacts facts);

/// <summary>One occurrence of a problem.</summary>
/// <param name="Subject">The address of a node, or the name of another part of the deployment.</param>
/// <param name="Description">The rest of a sentence that starts with the subject.</param>
internal sealed record ServerProblem(string Subject, string Description)
{
    public override string ToString() => $"{Subject} {Description}.";
}
