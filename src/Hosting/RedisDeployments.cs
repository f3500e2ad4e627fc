using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Commands;
using AspireRedis.Hosting.Health;
using AspireRedis.Hosting.Resources;
using PortAllocator = AspireRedis.Topology.PortAllocator;

namespace AspireRedis.Hosting;

/// <summary>Adds deployments and their nodes to the application model.</summary>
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
        var lifecycle = new DeploymentLifecycle(health);
        var deployment = builder.AddResource(resource)
            .WithAnnotation(lifecycle)
            .WithInitialState(NotStarted(resource.TypeName))
            .WithIconName("Database")
            .WithHealthCheck(RedisHealthChecks.Add(builder, $"{resource.Name}_usable", health.FindProblemAsync))
            .ExcludeFromManifest()
            .OnInitializeResource((_, @event, cancellationToken) => lifecycle.InitializeAsync(@event, cancellationToken));
        builder.Eventing.Subscribe<BeforeStartEvent>((_, _) =>
        {
            PassOnExplicitStart(resource);
            return Task.CompletedTask;
        });
        StopAndStartCommands.AddTo(deployment, lifecycle);
        DeploymentCleanup.AddTo(builder.Services);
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
            .OnBeforeResourceStarted((node, @event, token) => LifecycleOf(resource).BeforeNodeStartsAsync(node, @event.Services, token))
            .OnResourceReady((node, _, _) =>
            {
                // The start order matters only the first time. Later, any server can be the primary, and a failed one must not delay the
                // others.
                node.ClearStartOrder();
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
            node.ClearStartOrder();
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

    private static DeploymentLifecycle LifecycleOf(RedisDeploymentResource deployment)
        => deployment.Annotations.OfType<DeploymentLifecycle>().Single();

    private static void PassOnExplicitStart(RedisDeploymentResource deployment)
    {
        if (!deployment.HasAnnotationOfType<ExplicitStartupAnnotation>())
        {
            return;
        }

        foreach (var node in deployment.Nodes)
        {
            node.Annotations.Add(new ExplicitStartupAnnotation());
        }
    }
}
