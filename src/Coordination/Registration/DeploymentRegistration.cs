using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>Registers the <see cref="DeploymentRoot"/> of one deployment, and exposes its parts as services.</summary>
internal sealed class DeploymentRegistration(IServiceCollection services, DeploymentId id)
{
    public void Register()
    {
        AddRoot();
        AddFeatures();
        if (!DocumentGenerator.IsRunning)
        {
            AddHostedServices();
        }
    }

    private void AddRoot()
    {
        // Only the first deployment can belong to a region.
        var guarded = id.IsFirst ? services : null;
        Add(provider => DeploymentFactory.Connect(provider, id.Name, guarded));

        Add(CreateTypes);
        Add(CreateBackend);
        services.AddKeyedSingleton<IBackend>(id.Name, (provider, _) => RedisOf(provider));
        Add(provider => BackendOf(provider).Storage);
        Add(provider => BackendOf(provider).JobClock);
        Add(CreateRoot);
    }

    private void AddFeatures()
    {
        services.TryAddScoped<ScopedLease>();
        Add(provider => BackendOf(provider).Leases);
        Add(provider => BackendOf(provider).SharedLeases);
        Add(provider => BackendOf(provider).Semaphores);
        Add(provider => BackendOf(provider).LeaseInspector);
        Add(provider => BackendOf(provider).Inspector);
        Add(provider => BackendOf(provider).RateLimiters);
        Add(provider => BackendOf(provider).Channels);
        Add<IRedisStore>(provider => RootOf(provider).Store);
        Add(provider => RootOf(provider).Migrations);
        Add<IRecordMigrations>(provider => RootOf(provider).MigrationsAndBuilds);
        Add<IProjections>(provider => RootOf(provider).Projections);
        Add<IEventPublisher>(provider => new EventPublisher(RootOf(provider).Store));
        Add<IConsumerGroups>(provider => BackendOf(provider).ConsumerGroups);
        Add(provider => BackendOf(provider).DeadLetters);
        Add(provider => RootOf(provider).Jobs);
        Add(provider => RedisOf(provider).Commands);
        Add(provider => RootOf(provider).CreateReporter(RedisOf(provider)));
        Add(provider => RootOf(provider).CreateReleaseGate(RedisOf(provider)));
    }

    private void AddHostedServices()
    {
        // These must start before the services that the application has already added, and stop after them.
        services.Insert(0, ServiceDescriptor.Singleton(UnlessInMemory<ReleaseGate>));
        services.Insert(1, ServiceDescriptor.Singleton(UnlessInMemory<InstanceReporter>));

        // Services stop in reverse order. The jobs and the consumers need the others until they have stopped.
        services.AddSingleton<IHostedService>(provider => new HostedServiceGroup(CreateServerServices(provider)));
        services.AddSingleton<IHostedService>(provider => RootOf(provider).Projections);
        services.AddSingleton<IHostedService>(provider => RootOf(provider).JobService);
        services.AddSingleton<IHostedService>(provider => RootOf(provider).Consumers);
    }

    private IHostedService[] CreateServerServices(IServiceProvider provider) => BackendOf(provider).IsInMemory
        ? []
        : RootOf(provider).CreateServerServices(RedisOf(provider));

    private IHostedService UnlessInMemory<T>(IServiceProvider provider)
        where T : IHostedService
        => BackendOf(provider).IsInMemory ? new HostedServiceGroup([]) : provider.GetRequiredKeyedService<T>(id.Name);

    private DeploymentTypes CreateTypes(IServiceProvider provider)
        => new(provider.GetRequiredService<IOptionsMonitor<RedisCoordinationOptions>>().Get(id.Name));

    private RedisBackend CreateBackend(IServiceProvider provider) => new(
        id,
        provider.GetRequiredKeyedService<RedisDeployment>(id.ServiceKey),
        provider.GetRequiredKeyedService<DeploymentTypes>(id.Name),
        id.OptionsIn<DurableWriterOptions>(provider),
        provider.GetRequiredService<TimeProvider>(),
        provider.GetRequiredService<ILoggerFactory>());

    private DeploymentRoot CreateRoot(IServiceProvider provider)
    {
        var types = provider.GetRequiredKeyedService<DeploymentTypes>(id.Name);

        // The container disposes services in reverse order. Resolved here, the leases outlive all users of the root.
        var leases = provider.GetRequiredKeyedService<ILeaseProvider>(id.ServiceKey);
        return new DeploymentRoot(id, types, BackendOf(provider), leases, provider);
    }

    private IBackend BackendOf(IServiceProvider provider) => provider.GetRequiredKeyedService<IBackend>(id.Name);

    private RedisBackend RedisOf(IServiceProvider provider) => provider.GetRequiredKeyedService<RedisBackend>(id.Name);

    private DeploymentRoot RootOf(IServiceProvider provider) => provider.Deployment(id.Name);

    /// <summary>Adds a service under the name of the deployment. The first deployment also has it without a key.</summary>
    public void Add<T>(Func<IServiceProvider, T> create)
        where T : class
    {
        if (id.IsFirst)
        {
            services.TryAddSingleton(create);
            services.AddKeyedSingleton(id.Name, (provider, _) => provider.GetRequiredService<T>());
        }
        else
        {
            services.TryAddKeyedSingleton(id.Name, (provider, _) => create(provider));
        }
    }
}
