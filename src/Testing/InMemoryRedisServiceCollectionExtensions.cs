using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Testing;

/// <summary>Provides extension methods that replace Redis in a test's host.</summary>
public static class InMemoryRedisServiceCollectionExtensions
{
    /// <summary>Replaces each deployment with an empty <see cref="InMemoryRedis"/> that follows the application's clock.</summary>
    /// <remarks>
    /// The host then needs no connection string. Get the <see cref="InMemoryRedis"/> from its services. If there are several deployments,
    /// use the connection name as the service key.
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
    /// Replaces one deployment with an <see cref="InMemoryRedis"/> that several hosts can share. Its clock becomes the application's
    /// <see cref="TimeProvider"/>.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="redis">The replacement.</param>
    /// <param name="connectionName">The name that was passed to <c>AddRedisCoordination</c>; null for the first deployment.</param>
    /// <exception cref="InvalidOperationException"><c>AddRedisCoordination</c> has not been called for the deployment yet.</exception>
    public static IServiceCollection UseInMemoryRedis(this IServiceCollection services, InMemoryRedis redis, string? connectionName = null)
    {
        ArgumentNullException.ThrowIfNull(redis);
        var names = NamesIn(services);
        Replace(services, connectionName ?? names[0], _ => redis);
        return services.AddSingleton(redis.Clock);
    }

    private static IReadOnlyList<string> NamesIn(IServiceCollection services)
    {
        ArgumentNullException.ThrowIfNull(services);
        return services.DeploymentNames() is { Count: > 0 } names ? names : throw new InvalidOperationException(
            "There is no deployment to replace. Call UseInMemoryRedis after AddRedisCoordination, for example in ConfigureTestServices.");
    }

    private static void Replace(IServiceCollection services, string name, Func<IServiceProvider, InMemoryRedis> create)
    {
        var key = services.KeyOf(name);
        foreach (var service in services.OfType<ServerServiceDescriptor>().Where(service => service.ConnectionName == name).ToList())
        {
            services.Remove(service);
        }
        Use(create);
        if (key is null)
        {
            services.TryAddKeyedSingleton(name, (provider, _) => provider.GetRequiredService<InMemoryRedis>());
        }
        Use<RedisDeployment>(_ => throw new NotSupportedException($"UseInMemoryRedis has replaced the deployment '{name}', so there is no "
            + "server for scripts, commands or the operators' page. Run this test against real Redis, or register your own IRedisCommands."));
        Use(provider => provider.GetRequiredService<InMemoryRedis>().State);
        Use(_ => new RegionRole(null));
        Use(Create<MemoryHost>);
        Use<IJobClock>(Create<MemoryJobClock>);
        Use<IStorage>(provider => ActivatorUtilities.CreateInstance<MemoryStorage>(
            provider, provider.GetRequiredService<IOptionsMonitor<RedisCoordinationOptions>>().Get(name)));
        Use<ILeaseProvider>(provider => new MemoryLeaseProvider(provider.GetRequiredService<MemoryState>(), LeaseKind.Plain));
        Use<ISharedLeaseProvider>(Create<MemoryLeaseProviders>);
        Use<ISemaphoreProvider>(Create<MemoryLeaseProviders>);
        Use<ILeaseInspector>(Create<MemoryLeaseInspector>);
        Use<IDeploymentInspector>(Create<MemoryDeploymentInspector>);
        Use<IChannels>(Create<MemoryChannels>);
        Use<IRateLimiters>(Create<MemoryRateLimiters>);
        Use<IConsumerGroups>(Create<MemoryConsumerGroups>);
        Use<IDeadLetters>(Create<MemoryDeadLetters>);
        Use<ConsumerFactory>(provider => (stream, routes, options) => ActivatorUtilities.CreateInstance<MemoryConsumer>(
            provider, stream, routes, options, provider.GetRequiredService<ILogger<ConsumerGroup>>()));
        services.AddSingleton<IHostedService>(provider => provider.Deployment(key).GetRequiredService<MemoryHost>());

        // The checks of consumers and jobs stay, because they also apply in memory.
        string[] serverChecks = key is null ? ["redis", "redis-server"] : [$"redis:{key}", $"redis-server:{key}"];
        services.PostConfigure<HealthCheckServiceOptions>(health =>
        {
            foreach (var check in health.Registrations.Where(check => serverChecks.Contains(check.Name)))
            {
                check.Factory = _ => new MemoryDeploymentInspector();
            }
        });

        void Use<T>(Func<IServiceProvider, T> factory)
            where T : class => services.Replace(ServiceDescriptor.KeyedSingleton(key, (provider, _) => factory(provider.Deployment(key))));

        static T Create<T>(IServiceProvider provider) => ActivatorUtilities.CreateInstance<T>(provider);
    }
}
