using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Creates the <see cref="RedisDeployment"/> for a connection string in the configuration.</summary>
internal static class DeploymentFactory
{
    private const string RegionName = "Regions:Name";

    /// <summary>Creates the deployment, which connects in the background.</summary>
    /// <param name="provider">The services of the application.</param>
    /// <param name="connectionName">The name of the connection string.</param>
    /// <param name="guarded">
    /// The services that may contain a write guard; null if the deployment cannot belong to a region.
    /// </param>
    public static RedisDeployment Connect(IServiceProvider provider, string connectionName, IServiceCollection? guarded)
    {
        if (DocumentGenerator.IsRunning)
        {
            return RedisDeployment.ForDocumentGenerator();
        }

        var configuration = provider.GetService<IConfiguration>();
        var text = RedisConnectionString.Find(key => configuration?[key], connectionName, out var map);
        if (configuration is null || text is null)
        {
            throw new InvalidOperationException(
                $"No Redis connection string is configured. Set ConnectionStrings:{connectionName}.");
        }

        var options = CreateOptions(provider, connectionName, text, map);
        var loggers = provider.GetRequiredService<ILoggerFactory>();
        var watch = new AddressWatch(text, loggers.CreateSafeLogger<AddressWatch>());
        RedisConnectionString.FollowCredentials(configuration, FindForSameAddress, options);

        var isCluster = RedisConnectionString.IsOfCluster(text, out _);
        IWriteGuardProvider? guard = null;
        if (guarded is not null)
        {
            guard = FindWriteGuard(provider, guarded);
            ValidateRegion(guard, configuration[RegionName], isCluster);
        }

        var deployment = RedisDeployment.Open(options, loggers, guard?.Guard, isCluster);
        deployment.AddressWatch = watch;
        return deployment;

        // Ignores a connection string with another address, because its password would fail on the current servers.
        string? FindForSameAddress()
        {
            var current = RedisConnectionString.Find(key => configuration[key], connectionName, out _);
            return current is not null && watch.Accepts(current) ? current : null;
        }
    }

    private static ConfigurationOptions CreateOptions(
        IServiceProvider provider,
        string connectionName,
        string connectionString,
        EndpointMap? map)
    {
        var parsed = RedisConnectionString.Parse(connectionString);
        var options = AspireClientOptions.Find(provider, connectionName, parsed)?.Clone() ?? parsed;

        var settings = provider.GetRequiredService<IOptionsMonitor<RedisCoordinationOptions>>().Get(connectionName);
        settings.ConfigureConnection?.Invoke(options);
        map?.ApplyTo(options);
        options.ClientName ??= provider.GetService<IHostEnvironment>()?.ApplicationName.Replace(' ', '-');
        return options;
    }

    private static void ValidateRegion(IWriteGuardProvider? guard, string? regionName, bool isCluster)
    {
        if (guard is null && string.IsNullOrWhiteSpace(regionName))
        {
            return;
        }

        if (isCluster)
        {
            throw new NotSupportedException(
                "Regions are not supported on a Redis Cluster. Use a Sentinel deployment in each region.");
        }

        if (guard is null)
        {
            throw new InvalidOperationException(
                $"{RegionName} is set, but nothing prevents a standby region from accepting writes. Call "
                + "builder.AddRedisRegion() from the package AspireRedis.Regions before AddRedisCoordination().");
        }
    }

    /// <summary>
    /// Returns the write guard, even if the application registered it as a different service type. If the guard were
    /// ignored, a standby region could accept writes.
    /// </summary>
    /// <returns>The write guard; null if there is none.</returns>
    /// <exception cref="InvalidOperationException">
    /// The write guard is not registered as its own type, so it cannot be resolved.
    /// </exception>
    private static IWriteGuardProvider? FindWriteGuard(IServiceProvider provider, IServiceCollection services)
    {
        var unkeyed = services.Where(service => !service.IsKeyedService).ToList();
        if (unkeyed.FindLast(service => IsWriteGuard(service.ServiceType)) is { } guard)
        {
            return (IWriteGuardProvider)provider.GetRequiredService(guard.ServiceType);
        }

        foreach (var service in unkeyed)
        {
            if (IsWriteGuard(service.ImplementationType ?? service.ImplementationInstance?.GetType()))
            {
                throw new InvalidOperationException(
                    $"The write guard is registered only as {service.ServiceType.Name}, so it would not guard "
                    + "any writes. Register it as a singleton of its own type too.");
            }
        }

        return null;

        static bool IsWriteGuard(Type? type) => type?.IsAssignableTo(typeof(IWriteGuardProvider)) == true;
    }
}
