using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Commands;
using AspireRedis.Hosting.Health;
using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using PortAllocator = AspireRedis.Topology.PortAllocator;

namespace AspireRedis.Hosting;

/// <summary>Adds deployments and their nodes to the application model, and prepares them before the first node starts.</summary>
internal static class RedisDeployments
{
    public static IResourceBuilder<T> Add<T>(
        IDistributedApplicationBuilder builder,
        T resource,
        DeploymentHealth health)
        where T : RedisDeploymentResource
    {
        resource.PasswordParameter = ParameterResourceBuilderExtensions.CreateDefaultPasswordParameter(
            builder,
            $"{resource.Name}-password",
            special: false);
        if (builder.ExecutionContext.IsPublishMode)
        {
            // The connection string takes the resource's place in the model. The resource only passes references on to it.
            resource.Published = builder.AddConnectionString(resource.Name).Resource;
            var placeholder = builder.CreateResourceBuilder(resource);
            Arrange(placeholder);
            return placeholder;
        }

        // Makes Aspire choose ports above those of the nodes. Aspire chooses a service's port long before the service listens on it.
        // If a node took that port in the meantime, the service would fail to start.
        builder.Configuration["DcpPublisher:ProxylessEndpointPortRangeStart"] ??= $"{PortAllocator.MaxPort + 1}";
        var deployment = builder.AddResource(resource)
            .WithInitialState(NotStarted(resource.TypeName))
            .WithIconName("Database")
            .WithHealthCheck(RedisHealthChecks.Add(builder, $"{resource.Name}_complete", health.FindProblemAsync))
            .ExcludeFromManifest()
            .OnInitializeResource((_, @event, cancellationToken) => InitializeAsync(health, @event, cancellationToken));
        Arrange(deployment);
        return deployment;
    }

    public static CustomResourceSnapshot NotStarted(string type) => new()
    {
        ResourceType = type,
        State = KnownResourceStates.NotStarted,
        Properties = [],
    };

    /// <summary>Adds or removes nodes to match the options.</summary>
    public static void Arrange<T>(IResourceBuilder<T> deployment)
        where T : RedisDeploymentResource
    {
        var resource = deployment.Resource;
        var existing = resource.Nodes.ToDictionary(node => node.NodeName);
        var nodes = new List<IRedisNodeResource>();
        foreach (var (name, role) in resource.NodeNames)
        {
            var node = existing.GetValueOrDefault(name) ?? AddNode(deployment, name, role);

            // AspireRedis.AspNetCore and Aspire's own Redis resource use the same schemes.
            node.Endpoint().UriScheme = resource.TlsEnabled ? "rediss" : "redis";
            node.Endpoint().TlsEnabled = resource.TlsEnabled;
            nodes.Add(node);
        }

        foreach (var surplus in resource.Nodes.Except(nodes))
        {
            deployment.ApplicationBuilder.Resources.Remove(surplus);
        }

        resource.Nodes = nodes;
        SetStartOrder(resource);
        if (resource.KeepsData)
        {
            resource.Runtime.TakeOverData(deployment.ApplicationBuilder, resource);
        }
    }

    private static IRedisNodeResource AddNode<T>(IResourceBuilder<T> deployment, string nodeName, RedisRole role)
        where T : RedisDeploymentResource
    {
        var resource = deployment.Resource;
        var builder = resource.Runtime.AddNode(deployment.ApplicationBuilder, resource, nodeName, role);
        var healthCheck = RedisHealthChecks.Add(
            deployment.ApplicationBuilder,
            $"{builder.Resource.Name}_answers",
            token => resource.Probe.FindProblemAsync(resource.NodeOf(builder.Resource), token));
        builder
            .WithAnnotation(new NodeState(resource.Runtime.InstanceProperty))
            .WithParentRelationship(deployment)
            .WithIconName(role == RedisRole.Sentinel ? "Eye" : "Database")
            .WithHealthCheck(healthCheck)
            .OnBeforeResourceStarted((_, _, token) => resource.WaitForLayoutAsync(token))
            .OnResourceReady((node, _, _) =>
            {
                // The start order matters only the first time. Later, any server can be the primary, and a failed one must not delay the
                // others.
                ClearStartOrder(node);
                return Task.CompletedTask;
            })
            .ExcludeFromManifest();
        RedisNodeCommands.AddTo(builder);
        return builder.Resource;
    }

    /// <summary>
    /// Sets the order for the first start: primary, replicas, Sentinels. A Sentinel looks for replicas when it starts, and then only after
    /// 10 seconds. With data from an earlier run, any server can be the primary, so only the Sentinels wait. Otherwise, they could promote
    /// a replica with old data while the primary is still starting. Cluster nodes all start together.
    /// </summary>
    private static void SetStartOrder(RedisDeploymentResource deployment)
    {
        foreach (var node in deployment.Nodes)
        {
            ClearStartOrder(node);
            if ((deployment.KeepsData && node.FirstRole != RedisRole.Sentinel) || deployment is RedisClusterResource)
            {
                continue;
            }

            foreach (var earlier in deployment.Nodes.Where(n => IsEarlier(n.FirstRole, node.FirstRole)))
            {
                node.Annotations.Add(new WaitAnnotation(earlier, WaitType.WaitUntilHealthy));
            }
        }

        static bool IsEarlier(RedisRole first, RedisRole second) => second switch
        {
            RedisRole.Replica => first == RedisRole.Primary,
            RedisRole.Sentinel => first is RedisRole.Primary or RedisRole.Replica,
            _ => false,
        };
    }

    private static void ClearStartOrder(IRedisNodeResource node)
    {
        var waits = node.Annotations.OfType<WaitAnnotation>().Where(w => w.Resource is IRedisNodeResource).ToList();
        foreach (var wait in waits)
        {
            node.Annotations.Remove(wait);
        }
    }

    private static async Task InitializeAsync(
        DeploymentHealth health,
        InitializeResourceEvent @event,
        CancellationToken cancellationToken)
    {
        var resource = health.Deployment;
        var notifications = @event.Notifications;
        var services = @event.Services;
        var lifetime = services.GetRequiredService<IHostApplicationLifetime>();
        lifetime.ApplicationStopped.Register(() => resource.CleanUpAsync().GetAwaiter().GetResult());
        try
        {
            resource.SetLayout(await resource.Runtime.PrepareAsync(resource, cancellationToken));
        }
        catch (Exception e)
        {
            resource.SetFailure(e);
            @event.Logger.LogError(e, "{Deployment} cannot be started: {Reason}", resource.Name, e.Message);
            await notifications.PublishUpdateAsync(resource, s => s with { State = KnownResourceStates.FailedToStart });
            return;
        }

        lifetime.ApplicationStopping.Register(() => UnfreezeAllAsync(resource).GetAwaiter().GetResult());

        await @event.Eventing.PublishAsync(new ConnectionStringAvailableEvent(resource, services), cancellationToken);
        await @event.Eventing.PublishAsync(new BeforeResourceStartedEvent(resource, services), cancellationToken);

        // This resource has no process of its own. The watcher sets the state to Running when clients can use the nodes.
        await notifications.PublishUpdateAsync(resource, s => s with { StartTimeStamp = DateTime.UtcNow });
        _ = new RedisNodeWatcher(health, notifications, @event.Logger).RunAsync(lifetime.ApplicationStopping);
        _ = resource.JoinNodesAsync(@event.Logger, lifetime.ApplicationStopping);
    }

    /// <summary>Resumes frozen nodes, so that they can stop together with the application.</summary>
    private static async Task UnfreezeAllAsync(RedisDeploymentResource deployment)
    {
        foreach (var node in deployment.Nodes.Where(node => node.State().IsFrozen))
        {
            try
            {
                await deployment.Runtime.UnfreezeAsync(node.State().FrozenInstance!, CancellationToken.None);
            }
            catch (InvalidOperationException)
            {
                // The node has stopped in the meantime.
            }
        }
    }
}
