using Aspire.Hosting.ApplicationModel;

namespace AspireRedis.Hosting;

/// <summary>A node in a <see cref="RedisDeploymentResource"/>, which runs as a process or container.</summary>
/// <remarks>
/// A node is not an <see cref="IResourceWithParent"/>, because this would cause a deadlock. A resource that waits for such a child also
/// waits for its parent. However, a replica waits for the primary, and the parent waits for both.
/// </remarks>
internal interface IRedisNodeResource : IResourceWithEndpoints, IResourceWithWaitSupport, IResourceWithArgs
{
    /// <summary>Gets the node's name within its deployment, such as <c>redis-1</c>.</summary>
    string NodeName { get; }

    /// <summary>Gets the initial role. A failover does not change this value.</summary>
    RedisRole FirstRole { get; }

    /// <summary>Gets the deployment that contains the node.</summary>
    RedisDeploymentResource Deployment { get; }

    /// <summary>Gets the endpoint at which this machine reaches the node.</summary>
    EndpointReference PrimaryEndpoint { get; }
}
