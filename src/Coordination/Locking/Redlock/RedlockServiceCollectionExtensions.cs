using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Provides an extension method that adds Redlock leases to a service collection.</summary>
public static class RedlockServiceCollectionExtensions
{
    /// <summary>
    /// Adds an <see cref="ILeaseProvider"/> that uses Redlock, and its <see cref="ILeaseInspector"/>, as keyed singletons. Inject
    /// them as in <c>[FromKeyedServices("locks")] ILeaseProvider leases</c>.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="connectionName">The name of the connection string, which is also the service key.</param>
    /// <param name="configure">
    /// A callback that sets further options, for example to add a node whose password contains a semicolon.
    /// </param>
    /// <remarks>
    /// Every endpoint in the connection string is a node, so <c>host1:6379,host2:6379,host3:6379,password=x</c> has
    /// three nodes. If the nodes have different settings, use one connection string per node, and separate them with
    /// semicolons. If the nodes are missing or invalid, resolving the provider throws an exception that contains the
    /// name of the option.
    /// <para>
    /// Redlock is safe under two conditions. First, the clocks of nodes and clients must run at the same speed, within 1%.
    /// Second, a node that has lost a lease must not vote. A restarted node therefore waits for
    /// <see cref="RedlockOptions.MaxTtl"/>, and you must not let nodes evict keys.
    /// Even then, an instance can pause just before a write and resume after its lease has expired. Fencing
    /// tokens increase with every acquisition, so that your data store can reject such a write.
    /// </para>
    /// </remarks>
    public static IServiceCollection AddRedlock(
        this IServiceCollection services,
        string connectionName = "locks",
        Action<RedlockOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrWhiteSpace(connectionName);
        services.TryAddSingleton(TimeProvider.System);
        if (DocumentGenerator.IsRunning)
        {
            var deployment = RedisDeployment.ForDocumentGenerator();
            services.TryAddKeyedSingleton<ILeaseProvider>(connectionName, (_, _) => new RedisLeaseProvider(deployment));
            services.TryAddKeyedSingleton<ILeaseInspector>(connectionName, (_, _) => new LeaseInspector(deployment));
            return services;
        }

        services.TryAddKeyedSingleton(connectionName, (provider, _) => CreateProvider(provider, connectionName, configure));
        services.TryAddKeyedSingleton<ILeaseProvider>(connectionName, (provider, _) => RedlockOf(provider));
        services.TryAddKeyedSingleton<ILeaseInspector>(connectionName, (provider, _) => new RedlockInspector(RedlockOf(provider).NodeSet));
        return services;

        RedlockProvider RedlockOf(IServiceProvider provider) => provider.GetRequiredKeyedService<RedlockProvider>(connectionName);
    }

    private static RedlockProvider CreateProvider(
        IServiceProvider services,
        string connectionName,
        Action<RedlockOptions>? configure)
    {
        var options = ReadOptions(services.GetService<IConfiguration>(), connectionName);
        configure?.Invoke(options);
        if (options.Nodes.Count == 0)
        {
            throw new InvalidOperationException(
                $"No lock nodes are configured: set ConnectionStrings:{connectionName}"
                + $" or {nameof(RedlockOptions)}.{nameof(RedlockOptions.Nodes)}.");
        }

        var clock = services.GetRequiredService<TimeProvider>();
        return new RedlockProvider(options, clock, services.GetService<ILoggerFactory>()?.CreateSafeLogger<RedlockProvider>());
    }

    private static RedlockOptions ReadOptions(IConfiguration? configuration, string connectionName)
    {
        var options = new RedlockOptions();
        options.AddNodes(ReadConnectionString());

        // Nodes that the application adds in code do not follow the configuration.
        var configuredCount = options.Nodes.Count;
        options.Parsed = (index, node) =>
        {
            if (index < configuredCount)
            {
                RedisConnectionString.FollowCredentials(configuration!, () => ReadNode(index), node);
            }
        };
        return options;

        string ReadConnectionString()
            => RedisConnectionString.Find(key => configuration?[key], connectionName, out _) ?? "";

        string? ReadNode(int index) => RedlockOptions.Split(ReadConnectionString()).ElementAtOrDefault(index);
    }
}
