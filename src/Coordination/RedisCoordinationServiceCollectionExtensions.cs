using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Monitoring;
using AspireRedis.Coordination.RateLimiting;
using Cronos;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods that add this library's services to a service collection.</summary>
public static class RedisCoordinationServiceCollectionExtensions
{
    private const string RegionName = "Regions:Name";

    private const string NoRegionsOnACluster =
        "Regions are not supported on a Redis Cluster. Use a Sentinel deployment in each region.";

    /// <summary>
    /// Adds the services for a Redis deployment. They share a connection, which is opened in the background. The host can therefore start
    /// while Redis is unavailable.
    /// </summary>
    /// <remarks>
    /// <para>
    /// Application code injects <see cref="IRedisStore"/>, <see cref="IEventPublisher"/>, <see cref="IChannels"/> and
    /// <see cref="ILeaseProvider"/>. In a web host, call <c>AddRedisCoordination</c> of the package AspireRedis.Client instead. It also
    /// adds health checks, telemetry and settings from the configuration.
    /// </para>
    /// <para>
    /// Call this method once for each deployment. You can inject the services of the first deployment without a key. For any other
    /// deployment, use the connection name as the key: <c>[FromKeyedServices("other")] ILeaseProvider leases</c>.
    /// </para>
    /// <para>
    /// To use a <see cref="RedisDeployment"/> that you create yourself, register it as a singleton before you call this method.
    /// </para>
    /// </remarks>
    /// <param name="services">The service collection.</param>
    /// <param name="connectionName">
    /// The name of the connection string in <c>ConnectionStrings</c>. See <see cref="RedisConnectionString"/> for the format. If the user
    /// or the password changes in the configuration, new connections use the new values.
    /// </param>
    public static RedisCoordinationBuilder AddRedisCoordinationCore(this IServiceCollection services, string connectionName = "redis")
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrWhiteSpace(connectionName);
        var (builder, names) = (new RedisCoordinationBuilder(services, connectionName), services.DeploymentNames());
        if (names.Contains(connectionName))
        {
            return builder;
        }
        var key = names.Count == 0 ? null : connectionName;
        services.AddOptions().TryAddSingleton(TimeProvider.System);
        services.TryAddSingleton(provider => new RecurringJobs(
            provider.GetRequiredService<RedisDeployment>(), provider.GetServices<RecurringJobSchedule>(),
            provider.GetRequiredService<TimeProvider>()));
        // Only the first deployment can belong to a region.
        Add(provider => Connect(provider, connectionName, guarded: key is null ? services : null));
        // Add this service before the other hosted services, because they need the connection when they start.
        services.AddSingleton<IHostedService>(provider => Create<ConnectionMonitor>(provider.Deployment(key)));
        Add(Create<RedisLeaseProvider>);
        Add<ILeaseProvider>(services => services.GetRequiredService<RedisLeaseProvider>());
        Add<ISharedLeaseProvider>(Create<SharedLeaseProvider>);
        Add<ISemaphoreProvider>(Create<SemaphoreProvider>);
        Add(Create<LeaseInspector>);
        Add(Create<DeploymentInspector>);
        Add(Create<RedisRateLimiters>);
        Add(Create<StreamProducer>);
        Add(Create<StreamGroups>);
        Add(Create<StreamTrimmer>);
        Add(Create<DeadLetters>);
        Add(Create<Inbox>);
        Add(Create<DurableWriter>);
        Add(services => new DefaultDurability(services.GetRequiredService<RedisDeployment>(), Options(services).Durability));
        Add(services => new RecordTypes(Options(services).Records, Options(services).SerializerOptions));
        Add(services => new ChannelTypes(Options(services).Channels, Options(services).SerializerOptions));
        Add(services => new EventTypes(
            Options(services).Events, Options(services).SerializerOptions, Options(services).StreamRetentionPeriod));
        Add<IStorage>(Create<RedisStorage>);
        Add<IRedisStore>(services => ActivatorUtilities.CreateInstance<RedisStore>(
            services, Options(services).SerializerOptions, services.GetService<ILogger<RedisStore>>() ?? NullLogger<RedisStore>.Instance));
        Add<IEventPublisher>(Create<EventPublisher>);
        Add<IChannels>(Create<RedisChannels>);
        Add(services => new ConsumerGroupService(services, Options(services).Handlers));
        Add<IRedisCommands>(Create<RedisCommands>);
        Add(_ => new ServerReadings());
        Host(services => ActivatorUtilities.CreateInstance<ServerMonitor>(services, key is null ? [] : [key]));
        Host(services => ActivatorUtilities.CreateInstance<DurabilityRequirement>(
            services, Options(services).Durability ?? Durability.Memory));
        Host(services => services.GetRequiredService<ConsumerGroupService>());
        Host(Create<StreamMaintenance>);
        services.PostConfigure<RedisCoordinationOptions>(connectionName, options => options.Complete());
        return builder;

        RedisCoordinationOptions Options(IServiceProvider provider)
            => provider.GetRequiredService<IOptionsMonitor<RedisCoordinationOptions>>().Get(connectionName);

        void Host(Func<IServiceProvider, IHostedService> create) => services.AddSingleton(provider => create(provider.Deployment(key)));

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

    /// <summary>Returns the connection names of the deployments in the order in which they were added.</summary>
    internal static IReadOnlyList<string> DeploymentNames(this IServiceCollection services)
        => [.. services.Where(s => s.IsKeyedService && s.ServiceType == typeof(ServerReadings)).Select(s => (string)s.ServiceKey!)];

    /// <summary>Returns the service key of a deployment; null for the first deployment, whose services have no key.</summary>
    /// <exception cref="InvalidOperationException">The deployment was not added.</exception>
    internal static string? KeyOf(this IServiceCollection services, string? connectionName)
    {
        var names = services.DeploymentNames();
        return connectionName is null || (names.Count > 0 && connectionName == names[0]) ? null
            : names.Contains(connectionName) ? connectionName
            : throw new InvalidOperationException($"Call AddRedisCoordination(\"{connectionName}\") first.");
    }

    /// <summary>Returns a service provider that prefers the services of one deployment.</summary>
    /// <param name="provider">The service provider of the application.</param>
    /// <param name="key">The service key that <see cref="KeyOf"/> returned.</param>
    internal static IServiceProvider Deployment(this IServiceProvider provider, string? key)
        => key is null ? provider : new DeploymentServices(provider, key);

    private static RedisDeployment Connect(IServiceProvider provider, string connectionName, IServiceCollection? guarded)
    {
        var configuration = provider.GetService<IConfiguration>();
        var text = RedisConnectionString.Find(key => configuration?[key], connectionName, out var map)
            ?? throw new InvalidOperationException($"No Redis connection string is configured. Set ConnectionStrings:{connectionName}.");
        var options = RedisConnectionString.Parse(text);
        map?.ApplyTo(options);
        options.ClientName ??= provider.GetService<IHostEnvironment>()?.ApplicationName.Replace(' ', '-');
        RedisConnectionString.FollowCredentials(
            configuration!, () => RedisConnectionString.Find(key => configuration![key], connectionName, out _), options);
        var loggers = provider.GetService<ILoggerFactory>() ?? NullLoggerFactory.Instance;
        var isCluster = RedisConnectionString.IsOfCluster(text, out _, out var forcesFailover);
        var guard = guarded is null ? null : provider.FindWriteGuard(guarded);
        if (guard is not null || (guarded is not null && !string.IsNullOrWhiteSpace(configuration![RegionName])))
        {
            if (isCluster)
            {
                throw new NotSupportedException(NoRegionsOnACluster);
            }
            if (guard is null)
            {
                throw new InvalidOperationException($"{RegionName} is set, but nothing prevents a standby region from accepting writes. Call "
                    + "builder.AddRedisRegion() from the package AspireRedis.Regions before AddRedisCoordination().");
            }
        }
        return isCluster ? RedisDeployment.ForCluster(options, loggers, forcesFailover) : RedisDeployment.Open(options, loggers, guard);
    }

    /// <summary>
    /// Returns the write guard, even if the application registered it as a different service type. If the guard were ignored, a standby
    /// region could accept writes.
    /// </summary>
    /// <returns>The write guard; null if there is none.</returns>
    /// <exception cref="InvalidOperationException">The write guard is not registered as its own type, so it cannot be resolved.</exception>
    internal static IWriteGuardProvider? FindWriteGuard(this IServiceProvider provider, IServiceCollection services)
    {
        var unkeyed = services.Where(service => !service.IsKeyedService).ToList();
        if (unkeyed.FindLast(service => IsWriteGuard(service.ServiceType)) is { } guard)
        {
            return (IWriteGuardProvider)provider.GetRequiredService(guard.ServiceType);
        }
        return unkeyed.Find(service => IsWriteGuard(service.ImplementationType ?? service.ImplementationInstance?.GetType())) is { } hidden
            ? throw new InvalidOperationException($"The write guard is registered only as {hidden.ServiceType.Name}, so it would not guard "
                + "any writes. Register it as a singleton of its own type too.")
            : null;

        static bool IsWriteGuard(Type? type) => type?.IsAssignableTo(typeof(IWriteGuardProvider)) == true;
    }

    /// <summary>
    /// Prevents the host from starting if your service requires <see cref="Durability.Fsync"/> but the servers do not support it. If Redis
    /// is unavailable, the host starts anyway, and the first write with this durability checks the servers. No other durability is checked.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="durability">Returns the required durability, for example from the options of your service.</param>
    /// <param name="connectionName">The connection name of the deployment; null for the first deployment.</param>
    public static IServiceCollection RequireDurability(
        this IServiceCollection services, Func<IServiceProvider, Durability> durability, string? connectionName = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(durability);
        var key = services.KeyOf(connectionName);
        return services.AddSingleton<IHostedService>(provider => new DurabilityRequirement(
            provider.Deployment(key).GetRequiredService<RedisDeployment>(), durability(provider),
            provider.GetRequiredService<ILogger<DurabilityRequirement>>()));
    }

    /// <summary>
    /// Prevents the host from starting if the topic's existing events in Redis are partitioned differently. In that case, startup fails
    /// with a <see cref="StreamPartitionsException"/>. If the topic is new and has partitions, this method stores their configuration in
    /// Redis.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="topic">The topic.</param>
    /// <param name="connectionName">The connection name of the deployment; null for the first deployment.</param>
    public static IServiceCollection RequirePartitions<T>(
        this IServiceCollection services, StreamTopic<T> topic, string? connectionName = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(topic);
        var key = services.KeyOf(connectionName);
        return services.AddSingleton<IHostedService>(provider => new PartitionRequirement(
            provider.Deployment(key).GetRequiredService<RedisDeployment>(), topic.Part.Topic,
            topic.Partitions ?? new StreamPartitions("-", 1),
            provider.GetRequiredService<ILogger<PartitionRequirement>>()));
    }

    /// <summary>
    /// Runs <typeparamref name="THandler"/> as a consumer group of <paramref name="topic"/> for the lifetime of the host. The handler is a
    /// singleton.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="topic">The topic to consume.</param>
    /// <param name="group">The name of the consumer group. Each group gets every event.</param>
    /// <param name="configure">Configures the group; null for the defaults.</param>
    /// <param name="connectionName">The connection name of the deployment; null for the first deployment.</param>
    /// <exception cref="InvalidOperationException">
    /// Another handler was added with the same topic and group, so the two would share the events.
    /// </exception>
    public static IServiceCollection AddConsumerGroup<
        T, [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] THandler>(
        this IServiceCollection services, StreamTopic<T> topic, string group,
        Action<ConsumerGroupOptions<T>, IServiceProvider>? configure = null, string? connectionName = null)
        where T : class
        where THandler : class, IStreamHandler<T>
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        var key = services.KeyOf(connectionName);
        if (services.Any(s => s.ServiceType == typeof(ConsumerGroupRegistration) && Equals(s.ServiceKey, key)
            && (s.IsKeyedService ? s.KeyedImplementationInstance : s.ImplementationInstance)
                is ConsumerGroupRegistration other && other.Stream == topic.Key && other.Group == group))
        {
            throw new InvalidOperationException($"The consumer group '{group}' of '{topic.Key}' was added twice, so its handlers would "
                + "share the events. Give each handler a group of its own.");
        }
        services.TryAddSingleton<THandler>();
        services.AddKeyedSingleton(key, new ConsumerGroupRegistration(topic.Key, group)
        {
            Streams = [.. topic.AllPartitions.Select(p => p.Key)],
        });
        // AddHostedService would ignore a second group with the same event type.
        return services.AddSingleton<IHostedService>(provider =>
        {
            var options = new ConsumerGroupOptions<T> { Group = group };
            configure?.Invoke(options, provider);
            options.Group = group;
            return new ConsumerGroupService<T>(new ConsumerGroup<T>(
                provider.Deployment(key).GetRequiredService<RedisDeployment>(), topic, options,
                provider.GetRequiredService<THandler>(),
                provider.GetRequiredService<TimeProvider>(), provider.GetRequiredService<ILogger<ConsumerGroup<T>>>(),
                provider.Deployment(key).GetRequiredService<DurableWriter>()),
                provider.GetRequiredService<IHostApplicationLifetime>());
        });
    }

    /// <summary>
    /// Removes old entries from a topic for the lifetime of the host. An entry is removed if every group has handled it and it is older
    /// than <see cref="StreamRetentionOptions.RetentionPeriod"/>. See <see cref="StreamTrimmer"/>.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="topic">The topic.</param>
    /// <param name="configure">
    /// Configures the retention. If it does not set <see cref="StreamRetentionOptions.RetentionPeriod"/>, no entries are removed.
    /// </param>
    /// <param name="connectionName">The connection name of the deployment; null for the first deployment.</param>
    public static IServiceCollection AddStreamRetention<T>(
        this IServiceCollection services, StreamTopic<T> topic, Action<StreamRetentionOptions, IServiceProvider> configure,
        string? connectionName = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentNullException.ThrowIfNull(configure);
        var key = services.KeyOf(connectionName);
        foreach (var partition in topic.AllPartitions)
        {
            services.AddSingleton<IHostedService>(provider =>
            {
                var options = new StreamRetentionOptions();
                configure(options, provider);
                options.Validate();
                return ActivatorUtilities.CreateInstance<StreamRetentionService>(provider.Deployment(key), partition.Key, options);
            });
        }
        return services;
    }

    /// <summary>
    /// Records metrics for the lag and the pending entries of all consumer groups of a topic. Call this method in the service that
    /// publishes the events, so that the metrics continue when a consumer stops. The tag <c>messaging.destination.partition.id</c> contains
    /// the partition number.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="topic">The topic.</param>
    /// <param name="connectionName">The connection name of the deployment; null for the first deployment.</param>
    public static IServiceCollection AddStreamMonitor<T>(
        this IServiceCollection services, StreamTopic<T> topic, string? connectionName = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(topic);
        var key = services.KeyOf(connectionName);
        foreach (var partition in topic.AllPartitions)
        {
            services.AddSingleton<IHostedService>(
                provider => ActivatorUtilities.CreateInstance<StreamMonitor>(provider.Deployment(key), partition.Part));
        }
        return services;
    }

    /// <summary>
    /// Runs a background service on exactly one instance of your application: the one that holds a lease. When that instance stops or loses
    /// the lease, another instance creates and starts the service. The service's constructor can take an <see cref="ILease"/>, whose
    /// fencing token the service can pass to a database.
    /// </summary>
    /// <remarks>
    /// If <c>ExecuteAsync</c> throws an exception, the service is started again after one second, possibly on another instance. If the
    /// method returns, the service is not started again until the instance stops.
    /// </remarks>
    /// <typeparam name="TService">The service. Each start creates a new object in its own scope.</typeparam>
    /// <param name="services">The service collection.</param>
    /// <param name="name">The name of the service, which must be the same on all instances. The lease is named <c>leader:NAME</c>.</param>
    /// <param name="lease">
    /// The lease options; null for the defaults. After a crash, another instance takes over when <see cref="LeaseOptions.Ttl"/> has
    /// expired.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The name is empty or already used by another leader service, or an option is out of range.
    /// </exception>
    public static IServiceCollection AddLeaderService<
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] TService>(
        this IServiceCollection services, string name, LeaseOptions? lease = null)
        where TService : BackgroundService
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        services.TryAddScoped<TService>();
        return services.AddLeaderService($"leader:{name}", lease ?? new(), provider => provider.GetRequiredService<TService>());
    }

    /// <summary>
    /// Runs a job on the schedule of a cron expression. Each occurrence runs on one instance of your application, and never while an
    /// earlier one is still running.
    /// </summary>
    /// <typeparam name="TJob">The job. Each run creates a new object in its own scope.</typeparam>
    /// <param name="services">The service collection.</param>
    /// <param name="name">The name of the job, which must be the same on all instances. The lease is named <c>job:NAME</c>.</param>
    /// <param name="cron">
    /// A cron expression with five fields, or with six fields if it starts with the seconds. See https://github.com/HangfireIO/Cronos.
    /// </param>
    /// <param name="timeZone">The time zone of the expression; null for UTC.</param>
    /// <param name="options">The options; null for the defaults.</param>
    /// <exception cref="ArgumentException">
    /// The name is empty or already used by another job, or an option is out of range.
    /// </exception>
    /// <exception cref="FormatException">The cron expression is invalid.</exception>
    public static IServiceCollection AddRecurringJob<
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] TJob>(
        this IServiceCollection services, string name, string cron, TimeZoneInfo? timeZone = null, RecurringJobOptions? options = null)
        where TJob : class, IRecurringJob
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        ArgumentException.ThrowIfNullOrWhiteSpace(cron);
        options ??= new();
        options.Validate();
        var hasSeconds = cron.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries).Length == 6;
        var expression = CronExpression.Parse(cron, hasSeconds ? CronFormat.IncludeSeconds : CronFormat.Standard);
        var schedule = new RecurringJobSchedule(name, expression, timeZone ?? TimeZoneInfo.Utc, options);
        services.TryAddScoped<TJob>();
        services.AddSingleton(schedule);
        return services.AddLeaderService(schedule.Lease, options.Lease,
            provider => ActivatorUtilities.CreateInstance<RecurringJobService<TJob>>(provider, schedule));
    }

    private static IServiceCollection AddLeaderService(
        this IServiceCollection services, string lease, LeaseOptions options, Func<IServiceProvider, BackgroundService> create)
    {
        LeaseKeys.Validate(lease);
        options.Validate();
        var name = new LeaderServiceName(lease);
        if (services.Any(service => service.ServiceType == typeof(LeaderServiceName) && name.Equals(service.ImplementationInstance)))
        {
            throw new ArgumentException(
                $"A service with the lease '{lease}' is already registered. Only one of them would run. Use another name.", nameof(lease));
        }
        services.AddSingleton(name);
        services.TryAddScoped<ScopedLease>();
        services.TryAddScoped<ILease>(provider => provider.GetRequiredService<ScopedLease>());
        return services.AddSingleton<IHostedService>(
            provider => ActivatorUtilities.CreateInstance<LeaderService>(provider, lease, options, create));
    }

    /// <summary>Marks the name of a lease as used by a leader service or a recurring job.</summary>
    private sealed record LeaderServiceName(string Lease);

    private sealed class ConsumerGroupService<T>(ConsumerGroup<T> group, IHostApplicationLifetime host) : BackgroundService
        where T : class
    {
        public override async Task StartAsync(CancellationToken cancellationToken)
        {
            await group.CreateAsync(cancellationToken).ConfigureAwait(false);
            await base.StartAsync(cancellationToken).ConfigureAwait(false);
        }

        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            // The web server starts last. If its port is in use, the process ends at once, which would interrupt the handlers.
            using var started = CancellationTokenSource.CreateLinkedTokenSource(host.ApplicationStarted, stoppingToken);
            await Task.Delay(Timeout.Infinite, started.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!stoppingToken.IsCancellationRequested)
            {
                await group.RunAsync(stoppingToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Resolves services with the key of one deployment. If there is no such service, resolves it without a key.</summary>
    private sealed class DeploymentServices(IServiceProvider provider, string key) : IServiceProvider
    {
        public object? GetService(Type serviceType)
            => ((IKeyedServiceProvider)provider).GetKeyedService(serviceType, key) ?? provider.GetService(serviceType);
    }
}
