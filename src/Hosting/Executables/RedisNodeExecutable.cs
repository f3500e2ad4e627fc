using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting.Executables;

/// <summary>A node that runs as a process of the installed <c>redis-server</c>.</summary>
internal sealed class RedisNodeExecutable(
    string name,
    string nodeName,
    RedisRole firstRole,
    RedisDeploymentResource deployment,
    string command,
    string workingDirectory)
    : ExecutableResource(name, command, workingDirectory), IRedisNodeResource
{
    public string NodeName { get; } = nodeName;

    public RedisRole FirstRole { get; } = firstRole;

    public RedisDeploymentResource Deployment { get; } = deployment;

    public EndpointReference PrimaryEndpoint => field ??= new(this, NodeAnnotations.EndpointName);
}
