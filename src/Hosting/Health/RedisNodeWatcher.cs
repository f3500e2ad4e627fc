using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Diagnostics;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Health;

/// <summary>
/// Updates the state of a deployment on the dashboard once a second. Also detects when a node gets a new process or container, and notifies
/// the runtime.
/// </summary>
internal sealed class RedisNodeWatcher(DeploymentHealth health, ResourceNotificationService notifications, ILogger logger)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    private readonly RedisDeploymentResource _deployment = health.Deployment;
    private readonly NodeStates _states = health.Deployment.States;
    private IReadOnlyList<ReplicaInfo> _inSync = [];

    /// <summary>Runs until the application stops. The nodes must already have addresses.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        // These tasks are independent, so that an unresponsive node cannot delay the connection of a new container.
        await Task.WhenAll(FollowInstancesAsync(stopping), ReportAsync(stopping)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task FollowInstancesAsync(CancellationToken stopping)
    {
        await foreach (var change in notifications.WatchAsync(stopping))
        {
            if (change.Resource is not IRedisNodeResource node || node.Deployment != _deployment)
            {
                continue;
            }
            _states.Changed(node, change.Snapshot);
            if (_states.InstanceOf(node) is { } instance)
            {
                try
                {
                    await _deployment.Runtime.StartedAsync(_deployment.NodeOf(node), instance, stopping);
                }
                catch (InvalidOperationException e)
                {
                    logger.LogError("{Node} could not be connected to the other nodes: {Reason}", node.Name, e.Message);
                }
            }
        }
    }

    private Task ReportAsync(CancellationToken stopping)
        => Loop.EveryAsync(s_interval, TimeProvider.System, async () => await ShowAsync(await _deployment.Probe.ReportAsync(stopping)),
            e => logger.LogWarning(e, "The state of {Deployment} could not be updated on the dashboard.", _deployment.Name), stopping);

    private async Task ShowAsync(IReadOnlyDictionary<RedisNode, RedisNodeReport?> reports)
    {
        _inSync = [.. reports.Values.SelectMany(report => report is { IsPrimary: true } ? report.Server!.InSync : [])];
        foreach (var resource in _deployment.Nodes)
        {
            var node = _deployment.NodeOf(resource);
            var snapshot = _states.SnapshotOf(resource);
            // A running node that does not respond keeps its last properties. A stopped node has no role.
            if (reports[node] is { } report)
            {
                var properties = PropertiesOf(resource, node, report);
                var url = NodeUrl.Of(_deployment, node,
                    report.Slots is { Count: > 0 } slots ? $"primary of {ShownProperty.Text(slots)}" : $"{properties[0].Value}");
                await PublishAsync(resource, TypeOf(node, report), properties, IsDegraded(node, report), url);
            }
            else if (snapshot is not null && NodeStates.IsThere(snapshot))
            {
                await PublishAsync(resource, snapshot.ResourceType, [FrozenFlag(resource)], isDegraded: true);
            }
            else if (snapshot is not null && snapshot.Properties.Any(p => p.Name == ShownProperty.Role && p.Value is not "none"))
            {
                var url = NodeUrl.Of(_deployment, node, "not running") with { IsInactive = true };
                await PublishAsync(resource, TypeOf(node, null), [Role("none")], isDegraded: true, url);
            }
        }
        var status = health.Describe(reports, logger);
        await notifications.PublishUpdateAsync(_deployment,
            snapshot => snapshot.With(status.Properties).WithOutage(status.Outage) with { Urls = [.. status.Urls] });
    }

    private static string TypeOf(RedisNode node, RedisNodeReport? report) => node.Role switch
    {
        RedisRole.Sentinel => "Redis Sentinel",
        RedisRole.LockNode => "Redis lock node",
        _ => report is null ? "Redis server" : report.IsPrimary ? "Redis primary" : "Redis replica",
    };

    private static bool IsDegraded(RedisNode node, RedisNodeReport report) => node.Role switch
    {
        RedisRole.Sentinel => report.Sentinel is { Flags: not "master" } or { Obstacle: not null },
        RedisRole.LockNode => false,
        _ => report is { IsPrimary: false, LinkUp: false },
    };

    private ResourcePropertySnapshot[] PropertiesOf(IRedisNodeResource resource, RedisNode node, RedisNodeReport report) => node.Role switch
    {
        RedisRole.LockNode => [Role("lock node"), FrozenFlag(resource)],
        RedisRole.Sentinel when report.IsIdle =>
            [
                Role("sentinel"), ShownProperty.Highlighted(ShownProperty.Primary, "Monitors", "nothing in a standby region"),
                FrozenFlag(resource),
            ],
        RedisRole.Sentinel => SentinelProperties(resource, report, report.Sentinel!),
        _ => report.IsPrimary ? PrimaryProperties(resource, report) : ReplicaProperties(resource, report),
    };

    private ResourcePropertySnapshot[] SentinelProperties(IRedisNodeResource resource, RedisNodeReport report, SentinelView view) =>
    [
        Role("sentinel"),
        ShownProperty.Highlighted(ShownProperty.Primary, "Monitors", PrimaryOf(report)),
        ShownProperty.Highlighted("redis.primary_flags", "Primary state", view.Flags == "master" ? "up" : view.Flags),
        ShownProperty.Highlighted("redis.quorum", "Quorum",
            $"{view.Quorum} of {view.Others.Count + 1} Sentinels, {(view.Obstacle is null ? "reached" : "not reached")}"),
        ShownProperty.Highlighted("redis.config_epoch", "Configuration epoch", report.ConfigEpoch),
        FrozenFlag(resource),
    ];

    private ResourcePropertySnapshot[] PrimaryProperties(IRedisNodeResource resource, RedisNodeReport report)
    {
        // A replica that was cut off can be promoted. A promoted replica is no longer cut off, even if it becomes a replica again later.
        _states.Reconnected(resource);
        return
        [
            Role("primary"),
            ShownProperty.Highlighted("redis.replicas_in_sync", "Replicas in sync", report.ReplicasInSync),
            .. report.Slots is { } slots ? (ResourcePropertySnapshot[])[ShownProperty.Slots(slots)] : [],
            FrozenFlag(resource),
            CutOffFlag(resource),
        ];
    }

    private ResourcePropertySnapshot[] ReplicaProperties(IRedisNodeResource resource, RedisNodeReport report) =>
    [
        Role("replica"),
        ShownProperty.Highlighted(ShownProperty.Primary, "Replicates from", PrimaryOf(report)),
        ShownProperty.Highlighted("redis.link", "Link", report.LinkUp ? "up" : "down"),
        ShownProperty.Lag(_deployment.NodeOf(resource), _inSync),
        FrozenFlag(resource),
        CutOffFlag(resource),
    ];

    private string? PrimaryOf(RedisNodeReport report)
        => _deployment.Layout.NodeAt(report.Primary) is { } node ? _deployment.ResourceOf(node).Name : report.Primary?.ToString();

    private static ResourcePropertySnapshot Role(string role) => ShownProperty.Highlighted(ShownProperty.Role, "Role", role);

    private ResourcePropertySnapshot FrozenFlag(IRedisNodeResource node)
        => ShownProperty.Flag(ShownProperty.Frozen, "Frozen", _states.IsFrozen(node));

    private ResourcePropertySnapshot CutOffFlag(IRedisNodeResource node)
        => ShownProperty.Flag(ShownProperty.CutOff, "Cut off", _states.IsCutOff(node));

    private async Task PublishAsync(
        IRedisNodeResource resource, string type, ResourcePropertySnapshot[] properties, bool isDegraded, UrlSnapshot? url = null)
    {
        // If the state has no style, the dashboard shows the result of the health check.
        var style = isDegraded ? KnownResourceStateStyles.Warn : null;
        var role = properties.FirstOrDefault(p => p.Name == ShownProperty.Role)?.Value;
        await notifications.PublishUpdateAsync(resource, snapshot =>
        {
            // Removes the properties of the previous role. Keeps these properties if the node does not respond, because its role is then
            // unknown.
            var changesRole = role is not null && !snapshot.Properties.Any(p => p.Name == ShownProperty.Role && Equals(p.Value, role));
            var kept = snapshot.Properties.Where(p => properties.All(n => n.Name != p.Name)
                && !(changesRole && p.Name.StartsWith("redis.", StringComparison.Ordinal)));
            return snapshot with
            {
                ResourceType = type,
                Properties = [.. kept, .. properties],
                Urls = url is null ? snapshot.Urls : [url],
                State = snapshot.State?.Text == KnownResourceStates.Running ? new ResourceStateSnapshot(KnownResourceStates.Running, style)
                    : snapshot.State,
            };
        });
    }
}
