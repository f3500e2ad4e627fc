using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Testing;

/// <summary>Provides extension methods that replace Redis in a test's host.</summary>
public static class InMemoryRedisServiceCollectionExtensions
{
    /// <summary>
    /// Replaces each deployment with an empty <see cref="InMemoryRedis"/> that follows the application's clock.
    /// </summary>
    /// <remarks>
    /// The host then needs no connection string. Get the <see cref="InMemoryRedis"/> from its services. If there are
    /// several deployments, use the connection name as the service key.
    /// </remarks>
    /// <param name="services">The service collection.</param>
    /// <exception cref="InvalidOperationException"><c>AddRedisCoordination</c> has not been called yet.</exception>
    public static IServiceCollection UseInMemoryRedis(this IServiceCollection services)
    {
        foreach (var name in NamesIn(services))
        {
            Replace(services, name, provider => new InMemoryRedis(provider.GetRequiredService<TimeProvider>()));
        }

        return services;
    }

    /// <summary>
    /// Replaces one deployment with an <see cref="InMemoryRedis"/> that several hosts can share. Its clock becomes the
    /// application's <see cref="TimeProvider"/>.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="redis">The replacement.</param>
    /// <param name="connectionName">
    /// The name that was passed to <c>AddRedisCoordination</c>; null for the first deployment.
    /// </param>
    /// <exception cref="InvalidOperationException">
    /// <c>AddRedisCoordination</c> has not been called for the deployment yet.
    /// </exception>
    public static IServiceCollection UseInMemoryRedis(
        this IServiceCollection services,
        InMemoryRedis redis,
        string? connectionName = null)
    {
        ArgumentNullException.ThrowIfNull(redis);
        var names = NamesIn(services);
        Replace(services, connectionName ?? names[0], _ => redis);
        return services.AddSingleton(redis.Clock);
    }

    private static IReadOnlyList<string> NamesIn(IServiceCollection services)
    {
        ArgumentNullException.ThrowIfNull(services);

        var names = services.DeploymentNames();
        if (names.Count == 0)
        {
            throw new InvalidOperationException(
                "There is no deployment to replace. Call UseInMemoryRedis after AddRedisCoordination, for example in "
                + "ConfigureTestServices.");
        }

        return names;
    }

    private static void Replace(IServiceCollection services, string name, Func<IServiceProvider, InMemoryRedis> create)
    {
        var key = services.IdOf(name).ServiceKey;

        // A request for the connection now throws an exception that explains why there is none.
        services.Replace(ServiceDescriptor.KeyedSingleton<RedisDeployment>(key, (_, _) => throw new NotSupportedException(
            $"UseInMemoryRedis has replaced the deployment '{name}', so there is no server for scripts, commands or the "
            + "operators' page. Run this test against real Redis, or register your own IRedisCommands.")));

        services.Replace(ServiceDescriptor.KeyedSingleton(key, (provider, _) => create(provider)));
        if (key is null)
        {
            services.TryAddKeyedSingleton(name, (provider, _) => provider.GetRequiredService<InMemoryRedis>());
        }

        services.Replace(ServiceDescriptor.KeyedSingleton<IBackend>(name, (provider, _) => CreateBackend(provider, name)));
        services.TryAddKeyedSingleton(name, (provider, _) => CreateHost(provider, name));
        services.AddSingleton<IHostedService>(provider => provider.GetRequiredKeyedService<MemoryHost>(name));
    }

    private static MemoryBackend CreateBackend(IServiceProvider provider, string name) => new(
        provider.GetRequiredKeyedService<InMemoryRedis>(name).State,
        provider.GetRequiredKeyedService<DeploymentTypes>(name),
        () => provider.GetRequiredKeyedService<MemoryHost>(name),
        provider.GetRequiredService<ILoggerFactory>());

    private static MemoryHost CreateHost(IServiceProvider provider, string name)
    {
        var state = provider.GetRequiredKeyedService<InMemoryRedis>(name).State;
        var root = provider.Deployment(name);
        return new MemoryHost(state, root.Jobs)
        {
            Outboxes = [.. provider.GetServices<IOutbox>()],
            Migrations = root.Migrations,
            Projections = root.Projections,
            JobStore = root.JobStore,
            Groups = root.GroupWatcher,
        };
    }
}
