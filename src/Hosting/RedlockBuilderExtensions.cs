using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Health;

namespace Aspire.Hosting;

/// <summary>Provides extension methods that add independent servers for Redlock to an Aspire application.</summary>
public static class RedlockBuilderExtensions
{
    /// <summary>
    /// Adds independent Redis servers for Redlock. The resource is healthy if a majority of them has run for 11 s. Until then, a client
    /// with the default <c>MaxTtl</c> gets no lock.
    /// </summary>
    /// <remarks>
    /// <para>
    /// By default, the servers write each change to disk before they reply, so that a restarted server does not lose locks. To change this,
    /// set <see cref="RedisNodeOptions.Persistence"/> with <see cref="RedisDeploymentBuilderExtensions.WithTopology"/>.
    /// </para>
    /// <para>
    /// The servers are containers if a container engine is running; otherwise, they are processes of the installed <c>redis-server</c>. To
    /// select one of them, set <c>Redis:Mode</c> to <c>container</c> or <c>executable</c>.
    /// </para>
    /// </remarks>
    /// <param name="builder">The distributed application builder.</param>
    /// <param name="name">The name of the resource and its connection string, which lists all servers.</param>
    /// <param name="count">The number of servers, which must be odd and at least 3. Default 5.</param>
    /// <returns>The resource builder for the servers.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The number is even or less than 3.</exception>
    /// <exception cref="InvalidOperationException">
    /// The value of <c>Redis:Mode</c> is invalid, or there is neither a container engine nor <c>redis-server</c>.
    /// </exception>
    public static IResourceBuilder<RedlockNodesResource> AddRedlockNodes(
        this IDistributedApplicationBuilder builder,
        [ResourceName] string name,
        int count = 5)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        if (count < 3 || count % 2 == 0)
        {
            throw new ArgumentOutOfRangeException(
                nameof(count), count, "Redlock needs an odd number of nodes, at least three.");
        }

        var resource = new RedlockNodesResource(name, count, NodeRuntimes.Create(builder, name));
        return RedisDeployments.Add(builder, resource, new LockNodesHealth(resource));
    }
}
