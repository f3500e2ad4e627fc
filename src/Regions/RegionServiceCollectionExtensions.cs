using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace AspireRedis.Regions;

/// <summary>Provides extension methods that add regions to a service collection.</summary>
public static class RegionServiceCollectionExtensions
{
    /// <summary>
    /// Adds this process to a region, and adds a <see cref="RegionMonitor"/>, which guards the writes of the <see cref="RedisDeployment"/>.
    /// While the region is a standby, Redis rejects every script with a <see cref="RegionNotActiveException"/>, and consumer groups read
    /// nothing.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="configure">
    /// Configures the options. A service needs <see cref="RegionOptions.Name"/> and the definition of that region. An agent or an operator
    /// also needs the other region and the witnesses.
    /// </param>
    public static IServiceCollection AddRedisRegion(this IServiceCollection services, Action<RegionOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(configure);
        services.TryAddSingleton(TimeProvider.System);
        services.TryAddSingleton(_ =>
        {
            var options = new RegionOptions();
            configure(options);
            return options;
        });
        services.TryAddSingleton<RegionMonitor>();
        services.AddHostedService(provider => provider.GetRequiredService<RegionMonitor>());
        return services;
    }

    /// <summary>
    /// Runs an agent as a hosted service, and adds a <see cref="RegionOperator"/>. The agent and the operator use the
    /// options from <see cref="AddRedisRegion"/>.
    /// </summary>
    /// <param name="services">The service collection.</param>
    public static IServiceCollection AddRedisRegionAgent(this IServiceCollection services)
    {
        ArgumentNullException.ThrowIfNull(services);
        services.TryAddSingleton<RegionAgent>();
        services.TryAddSingleton<RegionOperator>();
        services.AddHostedService(provider => provider.GetRequiredService<RegionAgent>());
        return services;
    }
}
