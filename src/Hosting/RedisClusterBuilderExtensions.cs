using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Commands;
using AspireRedis.Hosting.Health;

namespace Aspire.Hosting;

/// <summary>Provides extension methods that add a Redis Cluster to an Aspire application.</summary>
public static class RedisClusterBuilderExtensions
{
    /// <summary>
    /// Adds a Redis Cluster for development and tests. By default, it has three primaries with one replica each. The cluster becomes
    /// healthy when all nodes agree and every replica is in sync. It then stays healthy while every shard accepts durable writes.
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
    /// <returns>The resource builder for the cluster.</returns>
    /// <exception cref="InvalidOperationException">
    /// The value of <c>Redis:Mode</c> is invalid, or there is neither a container engine nor <c>redis-server</c>.
    /// </exception>
    public static IResourceBuilder<RedisClusterResource> AddRedisCluster(
        this IDistributedApplicationBuilder builder,
        [ResourceName] string name)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        var resource = new RedisClusterResource(name, NodeRuntimes.Create(builder, name));
        var cluster = RedisDeployments.Add(builder, resource, new ClusterHealth(resource));
        RedisClusterCommands.AddTo(cluster);
        return cluster.WithStatusRows();
    }

    /// <summary>Sets the number of replicas per primary. Default 1.</summary>
    /// <param name="builder">The resource builder for the cluster.</param>
    /// <param name="count">The number of replicas. With only one, durable writes to a shard fail while its replica is unavailable.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="ArgumentException">The number is negative.</exception>
    public static IResourceBuilder<RedisClusterResource> WithReplicas(
        this IResourceBuilder<RedisClusterResource> builder,
        int count)
        => builder.WithCluster(o => o with { ReplicasPerPrimary = count });

    /// <summary>Changes the options of the cluster.</summary>
    /// <param name="builder">The resource builder for the cluster.</param>
    /// <param name="change">Receives the current options and returns the new ones.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="ArgumentException">An option is invalid. The parameter name is the name of the option.</exception>
    public static IResourceBuilder<RedisClusterResource> WithCluster(
        this IResourceBuilder<RedisClusterResource> builder,
        Func<RedisClusterOptions, RedisClusterOptions> change)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(change);
        var options = change(builder.Resource.Options);
        options.Validate();
        builder.Resource.Options = options;
        RedisDeployments.Arrange(builder);
        return builder;
    }
}
