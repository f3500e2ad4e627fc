using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods that add this library's services to a service collection.</summary>
public static class RedisCoordinationServiceCollectionExtensions
{
    /// <summary>
    /// Adds the services for a Redis deployment. They share a connection, which is opened in the background. The host can therefore start
    /// while Redis is unavailable.
    /// </summary>
    /// <remarks>
    /// <para>
    /// Application code injects <see cref="IRedisStore"/>, <see cref="IEventPublisher"/>, <see cref="IChannels"/> and
    /// <see cref="ILeaseProvider"/>. In a web host, call <c>AddRedisCoordination</c> of the package AspireRedis.AspNetCore instead. It also
    /// adds health checks, telemetry and settings from the configuration.
    /// </para>
    /// <para>
    /// Call this method once for each deployment. You can inject the services of the first deployment without a key. For any other
    /// deployment, use the connection name as the key: <c>[FromKeyedServices("other")] ILeaseProvider leases</c>.
    /// </para>
    /// <para>
    /// To use a <see cref="RedisDeployment"/> that you create yourself, register it as a singleton before you call this method. The
    /// services also work without a host, but then no handlers or jobs run.
    /// </para>
    /// </remarks>
    /// <param name="services">The service collection.</param>
    /// <param name="connectionName">
    /// The name of the connection string in <c>ConnectionStrings</c>. See <see cref="RedisConnectionString"/> for the format. If the user
    /// or the password changes in the configuration, new connections use the new values.
    /// </param>
    /// <param name="configureOptions">
    /// Changes the connection options, for example to sign in with a token; null for none. If Aspire's Redis client connects to the same
    /// servers, the options start as a copy of that client's options.
    /// </param>
    public static RedisCoordinationBuilder AddRedisCoordinationCore(
        this IServiceCollection services, string connectionName = "redis", Action<ConfigurationOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrWhiteSpace(connectionName);
        var (builder, names) = (new RedisCoordinationBuilder(services, connectionName), services.DeploymentNames());
        builder.Configure(options => options.ConfigureConnection += configureOptions);
        if (names.Contains(connectionName))
        {
            return builder;
        }
        var key = names.Count == 0 ? null : connectionName;
        services.AddOptions().AddLogging().TryAddSingleton(TimeProvider.System);
        // Only the first deployment can belong to a region.
        Add(provider => DeploymentFactory.Connect(provider, connectionName, guarded: key is null ? services : null));
        // Add this service before the other hosted services, because they need the connection when they start.
        Watch(Create<ConnectionMonitor>);
        Add(services => new RegionRole(services.GetRequiredService<RedisDeployment>()));
        Add<ILeaseProvider>(services => new RedisLeaseProvider(
            services.GetRequiredService<RedisDeployment>(), services.GetRequiredService<DurableWriter>(),
            services.GetRequiredService<TimeProvider>(), services.GetRequiredService<ILogger<RedisLeaseProvider>>()));
        Add<ISharedLeaseProvider>(Create<SharedLeaseProvider>);
        Add<ISemaphoreProvider>(Create<SemaphoreProvider>);
        Add<ILeaseInspector>(Create<LeaseInspector>);
        Add<IDeploymentInspector>(Create<DeploymentInspector>);
        Add<IRateLimiters>(Create<RedisRateLimiters>);
        Add<IRecurringJobs>(Create<RecurringJobs>);
        Add<IJobClock>(Create<RedisJobClock>);
        Add(Create<JobStore>);
        Add(Create<JobAlarms>);
        Add(Create<JobRunner>);
        Add(services => new JobService(services, services.GetRequiredService<JobStore>(), services.GetRequiredService<TimeProvider>()));
        Add<IConsumerGroups>(Create<RedisConsumerGroups>);
        Add<IDeadLetters>(Create<RedisDeadLetters>);
        Add(Create<DurableWriter>);
        Add(services => new DefaultDurability(services.GetRequiredService<RedisDeployment>(), Options(services).Durability));
        Add(services => new RecordTypes(Options(services).Records, Options(services).SerializerOptions));
        Add(services => new ChannelTypes(Options(services).Channels, Options(services).SerializerOptions));
        Add(services => new EventTypes(
            Options(services).Events, Options(services).SerializerOptions, Options(services).StreamRetentionPeriod,
            Options(services).Handlers.Select(handler => handler.Event)));
        Add<IStorage>(Create<RedisStorage>);
        Add(services => ActivatorUtilities.CreateInstance<RedisStore>(services, services.GetRequiredService<ILogger<RedisStore>>()));
        Add<IRedisStore>(services => services.GetRequiredService<RedisStore>());
        Add<IMarkStore>(services => services.GetRequiredService<RedisStore>());
        Add<IEventPublisher>(Create<EventPublisher>);
        Add<IChannels>(Create<RedisChannels>);
        Add<ConsumerFactory>(services => (stream, routes, options) => ActivatorUtilities.CreateInstance<ConsumerGroup>(
            services, stream, routes, options, services.GetRequiredService<ILogger<ConsumerGroup>>()));
        Add(services => new ConsumerGroupService(services, Options(services).Handlers));
        Add<IRedisCommands>(Create<RedisCommands>);
        Add(_ => new ServerReadings());
        Watch(services => ActivatorUtilities.CreateInstance<ServerMonitor>(services, key is null ? [] : [key]));
        Watch(services => ActivatorUtilities.CreateInstance<ServerRequirements>(
            services, Options(services).Durability ?? Durability.Memory));
        // Services stop in reverse order. The jobs come last, because their runs may continue for a while.
        Host(services => services.GetRequiredService<JobService>());
        Host(services => services.GetRequiredService<ConsumerGroupService>());
        Watch(Create<StreamMaintenance>);
        Add(Create<InstanceReporter>);
        Watch(services => services.GetRequiredService<InstanceReporter>());
        Watch(Create<IndexSweeper>);
        services.PostConfigure<RedisCoordinationOptions>(connectionName, options => options.Complete());
        return builder;

        RedisCoordinationOptions Options(IServiceProvider provider)
            => provider.GetRequiredService<IOptionsMonitor<RedisCoordinationOptions>>().Get(connectionName);

        void Host(Func<IServiceProvider, IHostedService> create) => services.AddSingleton(provider => create(provider.Deployment(key)));

        void Watch(Func<IServiceProvider, IHostedService> create)
            => services.Add(new ServerServiceDescriptor(connectionName, provider => create(provider.Deployment(key))));

        static T Create<[DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] T>(
            IServiceProvider provider)
            => ActivatorUtilities.CreateInstance<T>(provider);

        void Add<T>(Func<IServiceProvider, T> create)
            where T : class
        {
            // If the key is null, this adds a service without a key.
            services.TryAdd(ServiceDescriptor.KeyedSingleton(key, (provider, _) => create(provider.Deployment(key))));
            if (key is null)
            {
                services.AddKeyedSingleton(connectionName, (provider, _) => provider.GetRequiredService<T>());
            }
        }
    }
}
