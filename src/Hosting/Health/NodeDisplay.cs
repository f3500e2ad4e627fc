using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using static AspireRedis.Hosting.Resources.DashboardProperty;

namespace AspireRedis.Hosting.Health;

/// <summary>Decides how the dashboard shows one node: its role, its properties and its problems.</summary>
internal sealed class NodeDisplay(RedisDeploymentResource deployment, RedisNode node, NodeState state)
{
    // A developer's machine needs no reserve of disk space.
    private static readonly ServerHealthOptions s_limits = new() { MinFreeDisk = 0 };

    /// <summary>Returns the node's next snapshot. The report is null if the node did not respond.</summary>
    public CustomResourceSnapshot Update(CustomResourceSnapshot snapshot, RedisNodeReport? report)
    {
        if (report is not null)
        {
            return WithReport(snapshot, report);
        }

        // A running node that does not respond keeps its last known properties. A stopped node has no role.
        if (snapshot.IsRunning())
        {
            return WithState(snapshot, isDegraded: true);
        }

        if (snapshot.Find(Role) is null or "none")
        {
            return snapshot;
        }

        return WithRole(snapshot, "none") with
        {
            ResourceType = node.Role is RedisRole.Primary or RedisRole.Replica ? "Redis server" : snapshot.ResourceType,
            Urls = [NodeUrl.Of(deployment, node, "not running") with { IsInactive = true }],
        };
    }

    private CustomResourceSnapshot WithReport(CustomResourceSnapshot snapshot, RedisNodeReport report)
    {
        var (role, properties) = node.Role switch
        {
            RedisRole.Sentinel => ("sentinel", SentinelProperties(report)),
            RedisRole.LockNode => ("lock node", Enumerable.Empty<ResourcePropertySnapshot>()),
            _ => (report.IsPrimary ? "primary" : "replica", ServerProperties(report)),
        };
        var label = report.Slots is { Count: > 0 } slots ? $"primary of {Text(slots)}" : role;
        var problems = FindProblems(report);
        var summary = Highlighted("redis.problems", "Problems", problems.Count == 0 ? "none" : string.Join("; ", problems));
        var updated = WithRole(snapshot, role).With([.. properties, summary]);
        return WithState(updated, isDegraded: problems.Count > 0) with
        {
            ResourceType = node.Role == RedisRole.Sentinel ? "Redis Sentinel" : $"Redis {role}",
            Urls = [NodeUrl.Of(deployment, node, label)],
        };
    }

    /// <summary>Sets the role, and removes the properties of the previous report.</summary>
    private static CustomResourceSnapshot WithRole(CustomResourceSnapshot snapshot, string role)
    {
        var others = snapshot.Properties.RemoveAll(p => p.Name.StartsWith("redis.", StringComparison.Ordinal));
        return snapshot with { Properties = others.Add(Highlighted(Role, "Role", role)) };
    }

    private CustomResourceSnapshot WithState(CustomResourceSnapshot snapshot, bool isDegraded)
    {
        if (snapshot.State?.Text == KnownResourceStates.Running)
        {
            // A null style lets the dashboard choose the state's icon from the health check.
            snapshot = snapshot with { State = new(KnownResourceStates.Running, isDegraded ? KnownResourceStateStyles.Warn : null) };
        }

        return snapshot.With(FrozenFlag(state.IsFrozen));
    }

    private static List<string> FindProblems(RedisNodeReport report) => report switch
    {
        { Reading: { } server } => FindProblems(server),
        { Sentinel.Obstacle: { } obstacle } => [$"cannot start a failover: {obstacle}"],
        { Sentinel.Flags: not "master" and { } flags } => [$"reports the primary as '{flags}'"],
        _ => [],
    };

    private static List<string> FindProblems(ServerReading server)
    {
        var facts = new DeploymentFacts([server], s_limits);
        return [.. ServerRule.All.SelectMany(rule => rule.ListProblems(facts)).Select(problem => problem.Description)];
    }

    private IEnumerable<ResourcePropertySnapshot> SentinelProperties(RedisNodeReport report)
    {
        if (report.Sentinel is not { } view)
        {
            yield return Highlighted(Primary, "Monitors", "nothing in a standby region");
            yield break;
        }

        var sentinels = view.Others.Count + 1;
        var reached = view.Obstacle is null ? "reached" : "not reached";
        yield return Highlighted(Primary, "Monitors", PrimaryOf(report));
        yield return Highlighted("redis.primary_flags", "Primary state", view.Flags == "master" ? "up" : view.Flags);
        yield return Highlighted("redis.quorum", "Quorum", $"{view.Quorum} of {sentinels} Sentinels, {reached}");
        yield return Highlighted("redis.config_epoch", "Configuration epoch", report.ConfigEpoch);
    }

    private IEnumerable<ResourcePropertySnapshot> ServerProperties(RedisNodeReport report)
    {
        if (!report.IsPrimary)
        {
            yield return Highlighted(Primary, "Replicates from", PrimaryOf(report));
            yield return Highlighted("redis.link", "Link", report.LinkUp ? "up" : "down");
            yield return Lag(node, deployment.InSync);
            yield return CutOffFlag(state.PasswordBeforeCutOff is not null);
            yield break;
        }

        yield return Highlighted("redis.replicas_in_sync", "Replicas in sync", report.ReplicasInSync);
        if (report.Slots is { } slots)
        {
            yield return Highlighted("redis.slots", "Slots", slots.Count == 0 ? "none" : Text(slots));
        }
    }

    private string? PrimaryOf(RedisNodeReport report)
        => deployment.Layout.NodeAt(report.Primary) is { } node ? deployment.GetResourceName(node) : report.Primary?.ToString();
}
