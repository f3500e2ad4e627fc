using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination.Common;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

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

    private readonly RedisDeploymentResource _deployment = health.Deployment;

    /// <summary>Runs until the application stops. The nodes must already have addresses.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        var refreshing = Loop.EveryAsync(
            s_interval,
            TimeProvider.System,
            () => RefreshAsync(stopping),
            e => logger.LogWarning(e, "The state of {Deployment} could not be updated on the dashboard.", _deployment.Name),
            stopping);

        // These tasks are independent, so that an unresponsive node cannot delay the connection of a new container.
        await Task.WhenAll(FollowInstancesAsync(stopping), refreshing).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task FollowInstancesAsync(CancellationToken stopping)
    {
        await foreach (var change in notifications.WatchAsync(stopping))
        {
            if (change.Resource is not IRedisNodeResource node || node.Deployment != _deployment)
            {
                continue;
            }

            node.State().Snapshot = change.Snapshot;
            if (node.State().Instance is { } instance)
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

    private async Task RefreshAsync(CancellationToken stopping)
    {
        var reports = await _deployment.Probe.ReportAsync(stopping);
        if (_deployment.Probe is RedisTopologyProbe probe)
        {
            await probe.UpdatePrioritiesAsync(reports, stopping);
        }

        _deployment.InSync = [.. reports.Values.SelectMany(report => report is { IsPrimary: true } ? report.Server!.InSync : [])];
        foreach (var resource in _deployment.Nodes)
        {
            var node = _deployment.NodeOf(resource);
            if (reports[node] is { IsPrimary: true })
            {
                // A replica that was cut off can be promoted. It must not appear as cut off when it is a replica again.
                resource.State().PasswordBeforeCutOff = null;
            }

            var display = new NodeDisplay(_deployment, node, resource.State());
            await notifications.PublishUpdateAsync(resource, snapshot => display.Update(snapshot, reports[node]));
        }

        var status = health.Describe(reports);

        // The source is the only property that the first page shows as text.
        status.Properties.Add(new(CustomResourceKnownProperties.Source, DescribeMissingNodes(reports)));
        await notifications.PublishUpdateAsync(_deployment, snapshot => snapshot.IsStarted() ? status.ApplyTo(snapshot) : snapshot);
    }

    private string DescribeMissingNodes(NodeReports reports)
    {
        var missing = reports.Keys.Where(node => reports[node] is null).Select(_deployment.GetResourceName).ToList();
        return missing.Count == 0 ? "" : $"no response from {string.Join(", ", missing)}";
    }
}
