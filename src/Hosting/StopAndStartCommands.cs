using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Hosting.Commands;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting;

/// <summary>The commands <c>stop</c> and <c>start</c> of a deployment, which apply to all its nodes.</summary>
/// <remarks>
/// The Sentinels stop first, then the replicas, and then the primaries. They start in the opposite order. No node that could cause a
/// failover ever sees its primary down.
/// </remarks>
internal sealed class StopAndStartCommands(DeploymentLifecycle lifecycle)
{
    // The first start of a container may have to pull its image.
    private static readonly TimeSpan s_startTimeout = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan s_pingInterval = TimeSpan.FromMilliseconds(100);

    private List<IRedisNodeResource> _replicasAtStop = [];
    private int _isBusy;

    public static void AddTo(IResourceBuilder<RedisDeploymentResource> builder, DeploymentLifecycle lifecycle)
    {
        var commands = new StopAndStartCommands(lifecycle);
        builder.AddCommand(KnownResourceCommands.StartCommand, "Start", commands.StartAsync, CanStart, new()
        {
            Description = "Starts all nodes.",
            IconName = "Play",
        });
        builder.AddCommand(KnownResourceCommands.StopCommand, "Stop", commands.StopAsync, DashboardProperty.IsStarted, new()
        {
            Description = "Stops all nodes without a failover. They keep their files.",
            IconName = "Stop",
        });
    }

    private static bool CanStart(CustomResourceSnapshot snapshot) => snapshot.IsStopped() || IsWaiting(snapshot);

    private static bool IsWaiting(CustomResourceSnapshot snapshot) => snapshot.State?.Text == KnownResourceStates.Waiting;

    private static async Task<CustomResourceSnapshot> SnapshotOfAsync(IResource resource, ExecuteCommandContext context)
    {
        var notifications = context.Get<ResourceNotificationService>();
        var current = await notifications.WaitForResourceAsync(resource.Name, _ => true, context.CancellationToken);
        return current.Snapshot;
    }

    private static Task ShowStateAsync(IResource resource, string state, ExecuteCommandContext context)
        => context.Get<ResourceNotificationService>().PublishUpdateAsync(resource, snapshot => snapshot with { State = state });

    private static async Task RunAsync(IRedisNodeResource node, string command, ExecuteCommandContext context)
    {
        var result = await context.Get<ResourceCommandService>().ExecuteCommandAsync(node, command, context.CancellationToken);
        if (!result.Success)
        {
            throw new InvalidOperationException($"{node.Name} could not {command}: {result.Message}");
        }
    }

    private static async Task StopNodeAsync(IRedisNodeResource node, ExecuteCommandContext context)
    {
        node.ClearStartOrder();
        var snapshot = await SnapshotOfAsync(node, context);
        if (snapshot.IsStopped())
        {
            return;
        }

        await RunAsync(node, KnownResourceCommands.StopCommand, context);
        await context.WaitUntilAsync(node, DashboardProperty.IsStopped);
    }

    private static async Task StartNodeAsync(IRedisNodeResource node, ExecuteCommandContext context)
    {
        var snapshot = await SnapshotOfAsync(node, context);
        if (snapshot.IsStopped())
        {
            await RunAsync(node, KnownResourceCommands.StartCommand, context);
        }

        var deadline = DateTime.UtcNow + s_startTimeout;
        while (!await RespondsAsync(node, context.CancellationToken))
        {
            if (DateTime.UtcNow > deadline)
            {
                throw new InvalidOperationException(
                    $"{node.Name} did not respond within {s_startTimeout.TotalMinutes} minutes. See its log.");
            }

            await Task.Delay(s_pingInterval, context.CancellationToken);
        }
    }

    private static async Task<bool> RespondsAsync(IRedisNodeResource node, CancellationToken cancellationToken)
    {
        try
        {
            // This command also fails while the node loads its data.
            await node.Deployment.Probe.ExecuteAsync(node.Deployment.NodeOf(node), cancellationToken, "PING");
            return true;
        }
        catch (Exception e) when (e.IsRedisError())
        {
            return false;
        }
    }

    private static List<IRedisNodeResource> SentinelsOf(RedisDeploymentResource deployment)
        => [.. deployment.Nodes.Where(node => node.FirstRole == RedisRole.Sentinel)];

    private async Task<ExecuteCommandResult> StartAsync(RedisDeploymentResource deployment, ExecuteCommandContext context)
    {
        if (IsWaiting(await SnapshotOfAsync(deployment, context)))
        {
            // As for Aspire's own resources, this ends the wait for the dependencies.
            await ShowStateAsync(deployment, KnownResourceStates.Starting, context);
            return CommandResults.Success();
        }

        return await RunAloneAsync(deployment, () => StartNodesAsync(deployment, context));
    }

    private async Task<ExecuteCommandResult> StopAsync(RedisDeploymentResource deployment, ExecuteCommandContext context)
    {
        foreach (var node in deployment.Nodes)
        {
            var snapshot = await SnapshotOfAsync(node, context);
            if (!snapshot.IsRunning() && !snapshot.IsStopped())
            {
                return CommandResults.Failure($"{node.Name} is still starting or stopping. Try again when it has finished.");
            }
        }

        return await RunAloneAsync(deployment, () => StopNodesAsync(deployment, context));
    }

    private async Task<ExecuteCommandResult> RunAloneAsync(RedisDeploymentResource deployment, Func<Task> commandAsync)
    {
        if (Interlocked.Exchange(ref _isBusy, 1) == 1)
        {
            return CommandResults.Failure($"{deployment.Name} is still starting or stopping. Try again when it has finished.");
        }

        try
        {
            await commandAsync();
            return CommandResults.Success();
        }
        finally
        {
            Volatile.Write(ref _isBusy, 0);
        }
    }

    private async Task StartNodesAsync(RedisDeploymentResource deployment, ExecuteCommandContext context)
    {
        await lifecycle.WaitUntilNodesMayStartAsync(context.Services, context.CancellationToken);

        var sentinels = SentinelsOf(deployment);
        var others = deployment.Nodes.Except(sentinels).Except(_replicasAtStop);
        await Task.WhenAll(others.Select(node => StartNodeAsync(node, context)));
        await Task.WhenAll(_replicasAtStop.Select(node => StartNodeAsync(node, context)));
        await Task.WhenAll(sentinels.Select(node => StartNodeAsync(node, context)));
    }

    private async Task StopNodesAsync(RedisDeploymentResource deployment, ExecuteCommandContext context)
    {
        await ShowStateAsync(deployment, KnownResourceStates.Stopping, context);
        try
        {
            await lifecycle.UnfreezeAllAsync();
            await Task.WhenAll(SentinelsOf(deployment).Select(node => StopNodeAsync(node, context)));
            await RememberRolesAsync(deployment, context.CancellationToken);
            await Task.WhenAll(_replicasAtStop.Select(node => StopNodeAsync(node, context)));
            await Task.WhenAll(deployment.Nodes.Select(node => StopNodeAsync(node, context)));
        }
        catch
        {
            // In this state, the watcher shows again what the remaining nodes report.
            await ShowStateAsync(deployment, KnownResourceStates.Starting, context);
            throw;
        }

        lifecycle.OnStopped();
        await context.Get<ResourceNotificationService>().PublishUpdateAsync(deployment, snapshot => snapshot with
        {
            State = KnownResourceStates.Exited,
            StopTimeStamp = DateTime.UtcNow,
            Urls = [],
        });
    }

    private async Task RememberRolesAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken)
    {
        var reports = await deployment.Probe.ReportAsync(cancellationToken);
        var replicas = reports.Keys.Where(node => reports[node]?.Server is { IsPrimary: false });
        _replicasAtStop = [.. replicas.Select(deployment.ResourceOf)];

        var primaries = reports.Keys.Where(node => reports[node] is { IsPrimary: true }).ToList();
        deployment.PrimaryAtStop = primaries.Count == 1 ? primaries[0] : null;
    }
}
