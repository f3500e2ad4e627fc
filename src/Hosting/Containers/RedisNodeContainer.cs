using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting.Containers;

/// <summary>A node that runs in a container.</summary>
internal sealed class RedisNodeContainer(
    string name,
    string nodeName,
    RedisRole firstRole,
    RedisDeploymentResource deployment)
    : ContainerResource(name), IRedisNodeResource
{
    public string NodeName { get; } = nodeName;

    public RedisRole FirstRole { get; } = firstRole;

    public RedisDeploymentResource Deployment { get; } = deployment;

    public EndpointReference PrimaryEndpoint => field ??= new(this, NodeAnnotations.EndpointName);
}
