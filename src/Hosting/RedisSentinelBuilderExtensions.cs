using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Commands;
using AspireRedis.Hosting.Health;

namespace Aspire.Hosting;

/// <summary>Provides extension methods that add a Redis deployment with Sentinels to an Aspire application.</summary>
public static class RedisSentinelBuilderExtensions
{
    /// <summary>
    /// Adds a Redis deployment with Sentinels for development and tests. By default, it has a primary, two replicas and three Sentinels.
    /// The deployment becomes healthy when all replicas are in sync and every Sentinel can start a failover. It then stays healthy while
    /// it accepts durable writes.
    /// </summary>
    /// <remarks>
    /// <para>
    /// The nodes are containers if a container engine is running; otherwise, they are processes of the installed <c>redis-server</c>. To
    /// select one of them, set <c>Redis:Mode</c> to <c>container</c> or <c>executable</c>. The data is deleted when the application stops,
    /// unless you call <see cref="RedisDeploymentBuilderExtensions.WithDataVolume"/>.
    /// </para>
    /// <para>In a published application, the resource becomes a connection string that you provide.</para>
    /// </remarks>
    /// <param name="builder">The distributed application builder.</param>
    /// <param name="name">The name of the resource and its connection string.</param>
    /// <returns>The resource builder for the deployment.</returns>
    /// <exception cref="InvalidOperationException">
    /// The value of <c>Redis:Mode</c> is invalid, or there is neither a container engine nor <c>redis-server</c>.
    /// </exception>
    public static IResourceBuilder<RedisSentinelResource> AddRedisSentinel(
        this IDistributedApplicationBuilder builder,
        [ResourceName] string name)
        => Add(builder, name, new RedisTopologyOptions());

    /// <summary>
    /// Adds a single Redis server for development and tests. It has an append-only file and never evicts keys, as the AspireRedis
    /// libraries require.
    /// </summary>
    /// <inheritdoc cref="AddRedisSentinel"/>
    public static IResourceBuilder<RedisSentinelResource> AddRedisServer(
        this IDistributedApplicationBuilder builder,
        [ResourceName] string name)
        => Add(builder, name, new RedisTopologyOptions { Replicas = 0, Sentinels = 0 });

    /// <summary>Sets the number of replicas. Default 2.</summary>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <param name="count">The number of replicas.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="ArgumentException">The number is negative.</exception>
    public static IResourceBuilder<RedisSentinelResource> WithReplicas(
        this IResourceBuilder<RedisSentinelResource> builder,
        int count)
        => builder.WithTopology(o => o with { Replicas = count });

    /// <summary>Sets the number of Sentinels. Default 3. A failover needs a majority of them.</summary>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <param name="count">The number of Sentinels. With 0, there is no failover.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="ArgumentException">The number is negative.</exception>
    public static IResourceBuilder<RedisSentinelResource> WithSentinels(
        this IResourceBuilder<RedisSentinelResource> builder,
        int count)
        => builder.WithTopology(o => o with { Sentinels = count });

    private static IResourceBuilder<RedisSentinelResource> Add(
        IDistributedApplicationBuilder builder,
        string name,
        RedisTopologyOptions options)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        var resource = new RedisSentinelResource(name, NodeRuntimes.Create(builder, name)) { Options = options };
        var deployment = RedisDeployments.Add(builder, resource, new SentinelDeploymentHealth(resource));
        RedisSentinelCommands.AddTo(deployment);
        return deployment.WithStatusRows();
    }
}
