using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;
using static AspireRedis.Hosting.Resources.DashboardProperty;

namespace AspireRedis.Hosting.Health;

/// <summary>
/// Updates the state of a deployment on the dashboard once a second, and the priorities of its servers. Also detects when a node gets a
/// new process or container, and notifies the runtime.
/// </summary>
internal sealed class RedisNodeWatcher(
    DeploymentHealth health,
    ResourceNotificationService notifications,
    ILogger logger)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    // A developer's machine needs no reserve of disk space.
    private static readonly ServerHealthOptions s_limits = new() { MinFreeDisk = 0 };

    private readonly RedisDeploymentResource _deployment = health.Deployment;
    private readonly NodeStates _states = health.Deployment.States;
    private IReadOnlyList<ReplicaInfo> _inSync = [];

    /// <summary>Runs until the application stops. The nodes must already have addresses.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        // These tasks are independent, so that an unresponsive node cannot delay the connection of a new container.
        await Task.WhenAll(FollowInstancesAsync(stopping), ReportAsync(stopping))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task FollowInstancesAsync(CancellationToken stopping)
    {
        await foreach (var change in notifications.WatchAsync(stopping))
        {
            if (change.Resource is not IRedisNodeResource node || node.Deployment != _deployment)
            {
                continue;
            }

            _states.Update(node, change.Snapshot);
            if (_states.InstanceOf(node) is { } instance)
            {
                try
                {
                    await _deployment.Runtime.OnNodeStartedAsync(_deployment.NodeOf(node), instance, stopping);
                }
                catch (InvalidOperationException e)
                {
                    logger.LogError("{Node} could not be connected to the other nodes: {Reason}", node.Name, e.Message);
                }
            }
        }
    }

    private Task ReportAsync(CancellationToken stopping)
        => Loop.EveryAsync(
            s_interval,
            TimeProvider.System,
            () => RefreshAsync(stopping),
            e => logger.LogWarning(
                e, "The state of {Deployment} could not be updated on the dashboard.", _deployment.Name),
            stopping);

    private async Task RefreshAsync(CancellationToken stopping)
    {
        var reports = await _deployment.Probe.ReportAsync(stopping);
        if (_deployment.Probe is RedisTopologyProbe probe)
        {
            await probe.UpdatePrioritiesAsync(reports, stopping);
        }

        _inSync = [.. reports.Values.SelectMany(report => report is { IsPrimary: true } ? report.Server!.InSync : [])];
        foreach (var resource in _deployment.Nodes)
        {
            var node = _deployment.NodeOf(resource);
            await ShowAsync(resource, node, reports[node]);
        }

        var status = health.Describe(reports, logger);
        await notifications.PublishUpdateAsync(_deployment, status.ApplyTo);
    }

    private async Task ShowAsync(IRedisNodeResource resource, RedisNode node, RedisNodeReport? report)
    {
        if (report is not null)
        {
            var role = RoleOf(node, report);
            var label = report.Slots is { Count: > 0 } slots ? $"primary of {Text(slots)}" : role;
            var type = node.Role == RedisRole.Sentinel ? "Redis Sentinel" : $"Redis {role}";
            var problems = FindProblems(report);
            ResourcePropertySnapshot[] properties =
            [
                RoleProperty(role),
                .. PropertiesOf(resource, node, report),
                Highlighted("redis.problems", "Problems", problems.Count == 0 ? "none" : string.Join("; ", problems)),
            ];
            await PublishAsync(resource, type, properties, problems.Count > 0, NodeUrl.Of(_deployment, node, label));
            return;
        }

        // A running node that does not respond keeps its last properties. A stopped node has no role.
        var snapshot = _states.SnapshotOf(resource);
        if (snapshot?.IsRunning() == true)
        {
            await PublishAsync(resource, snapshot.ResourceType, [FrozenFlag(_states.IsFrozen(resource))], isDegraded: true);
        }
        else if (snapshot?.Find(Role) is not (null or "none"))
        {
            var type = node.Role is RedisRole.Primary or RedisRole.Replica ? "Redis server" : snapshot.ResourceType;
            var url = NodeUrl.Of(_deployment, node, "not running") with { IsInactive = true };
            await PublishAsync(resource, type, [RoleProperty("none")], isDegraded: true, url);
        }
    }

    private static string RoleOf(RedisNode node, RedisNodeReport report) => node.Role switch
    {
        RedisRole.Sentinel => "sentinel",
        RedisRole.LockNode => "lock node",
        _ => report.IsPrimary ? "primary" : "replica",
    };

    private static List<string> FindProblems(RedisNodeReport report) => report switch
    {
        { Reading: { } server } => [.. ServerRules.Check(server, s_limits).Select(problem => problem.Description)],
        { Sentinel.Obstacle: { } obstacle } => [$"cannot start a failover: {obstacle}"],
        { Sentinel.Flags: not "master" and { } flags } => [$"reports the primary as '{flags}'"],
        _ => [],
    };

    private IEnumerable<ResourcePropertySnapshot> PropertiesOf(
        IRedisNodeResource resource,
        RedisNode node,
        RedisNodeReport report)
        => node.Role switch
        {
            RedisRole.LockNode => [FrozenFlag(_states.IsFrozen(resource))],
            RedisRole.Sentinel => [.. SentinelProperties(report), FrozenFlag(_states.IsFrozen(resource))],
            _ => ServerProperties(resource, node, report),
        };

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

    private IEnumerable<ResourcePropertySnapshot> ServerProperties(
        IRedisNodeResource resource,
        RedisNode node,
        RedisNodeReport report)
    {
        if (report.IsPrimary)
        {
            // A replica that the "Cut off" command disconnected from its primary can be promoted. Clear its flag, so
            // that the dashboard does not show it as cut off if it becomes a replica again.
            _states.ClearCutOff(resource);
            yield return Highlighted("redis.replicas_in_sync", "Replicas in sync", report.ReplicasInSync);
            if (report.Slots is { } slots)
            {
                yield return Highlighted("redis.slots", "Slots", slots.Count == 0 ? "none" : Text(slots));
            }
        }
        else
        {
            yield return Highlighted(Primary, "Replicates from", PrimaryOf(report));
            yield return Highlighted("redis.link", "Link", report.LinkUp ? "up" : "down");
            yield return Lag(node, _inSync);
        }

        yield return FrozenFlag(_states.IsFrozen(resource));
        yield return CutOffFlag(_states.IsCutOff(resource));
    }

    private string? PrimaryOf(RedisNodeReport report)
        => _deployment.Layout.NodeAt(report.Primary) is { } node ? _deployment.GetResourceName(node) : report.Primary?.ToString();

    private static ResourcePropertySnapshot RoleProperty(string role) => Highlighted(Role, "Role", role);

    private Task PublishAsync(
        IRedisNodeResource resource,
        string type,
        ResourcePropertySnapshot[] properties,
        bool isDegraded,
        UrlSnapshot? url = null)
    {
        var role = properties.FirstOrDefault(p => p.Name == Role)?.Value;
        return notifications.PublishUpdateAsync(resource, snapshot =>
        {
            // Removes the properties of the previous role. Keeps these properties if the node does not respond, because its role is then
            // unknown.
            if (role is not null && !role.Equals(snapshot.Find(Role)))
            {
                var others = snapshot.Properties.RemoveAll(p => p.Name.StartsWith("redis.", StringComparison.Ordinal));
                snapshot = snapshot with { Properties = others };
            }

            var state = snapshot.State;
            if (state?.Text == KnownResourceStates.Running)
            {
                // A null style lets the dashboard choose the state's icon from the health check.
                state = new(KnownResourceStates.Running, isDegraded ? KnownResourceStateStyles.Warn : null);
            }

            return snapshot.With(properties) with
            {
                ResourceType = type,
                Urls = url is null ? snapshot.Urls : [url],
                State = state,
            };
        });
    }
}
