using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods that add this library's services to a service collection.</summary>
public static class RedisCoordinationServiceCollectionExtensions
{
    /// <summary>
    /// Adds the services for a Redis deployment. They share a connection, which is opened in the background. The host
    /// can therefore start while Redis is unavailable.
    /// </summary>
    /// <remarks>
    /// <para>
    /// Application code injects <see cref="IRedisStore"/>, <see cref="IEventPublisher"/>, <see cref="IChannels"/> and
    /// <see cref="ILeaseProvider"/>. In a web host, call <c>AddRedisCoordination</c> of the package
    /// AspireRedis.AspNetCore instead. It also adds health checks, telemetry and settings from the configuration.
    /// </para>
    /// <para>
    /// Call this method once for each deployment. You can inject the services of the first deployment without a key.
    /// For any other deployment, use the connection name as the key:
    /// <c>[FromKeyedServices("other")] ILeaseProvider leases</c>.
    /// </para>
    /// <para>
    /// To use a <see cref="RedisDeployment"/> that you create yourself, register it as a singleton before you call this
    /// method. The services also work without a host, but then no handlers or jobs run.
    /// </para>
    /// <para>While a build writes the OpenAPI document, no connection string is needed, and no handler or job runs.</para>
    /// </remarks>
    /// <param name="services">The service collection.</param>
    /// <param name="connectionName">
    /// The name of the connection string in <c>ConnectionStrings</c>. See <see cref="RedisConnectionString"/> for the
    /// format. If the user or the password changes in the configuration, new connections use the new values.
    /// </param>
    /// <param name="configureOptions">
    /// Changes the connection options, for example to sign in with a token; null for none. If Aspire's Redis client
    /// has the same servers, database and user, the options start as a copy of that client's options.
    /// </param>
    /// <exception cref="NotSupportedException">The application was published with trimming or Native AOT.</exception>
    public static RedisCoordinationBuilder AddRedisCoordinationCore(
        this IServiceCollection services,
        string connectionName = "redis",
        Action<ConfigurationOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrWhiteSpace(connectionName);
        ReflectionRequirement.Check();

        var builder = new RedisCoordinationBuilder(services, connectionName);
        builder.Configure(options => options.ConfigureConnection += configureOptions);

        var names = services.DeploymentNames();
        if (names.Contains(connectionName))
        {
            return builder;
        }

        services.AddLogging();
        services.TryAddSingleton(TimeProvider.System);
        services.AddOptions<RedisCoordinationOptions>(connectionName).PostConfigure<IServiceProvider>(Complete);
        new DeploymentRegistration(services, new DeploymentId(connectionName, IsFirst: names.Count == 0)).Register();
        return builder;

        void Complete(RedisCoordinationOptions options, IServiceProvider provider)
        {
            // This method binds no other option, but the error for a missing name leads to this setting.
            const string Key = nameof(options.ApplicationName);
            var configuration = provider.GetService<IConfiguration>();
            var setting = configuration?[$"Redis:{connectionName}:{Key}"] ?? configuration?[$"Redis:{Key}"];
            options.ApplicationName = setting ?? options.ApplicationName;
            options.Complete();
        }
    }
}
