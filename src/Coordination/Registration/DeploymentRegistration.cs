using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>Registers the <see cref="DeploymentRoot"/> of one deployment, and exposes its parts as services.</summary>
internal sealed class DeploymentRegistration(IServiceCollection services, string name, bool isFirst)
{
    // The services of the first deployment have no key.
    private readonly string? _key = isFirst ? null : name;

    public void Register()
    {
        AddRoot();
        AddFeatures();
        AddHostedServices();
    }

    private void AddRoot()
    {
        // Only the first deployment can belong to a region.
        var guarded = isFirst ? services : null;
        Add(provider => DeploymentFactory.Connect(provider, name, guarded));

        services.AddKeyedSingleton(name, (provider, _) => CreateTypes(provider));
        services.AddKeyedSingleton<IBackend>(name, (provider, _) => CreateBackend(provider));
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
        Add<IRecordMigrations>(provider => RootOf(provider).Migrations);
        Add(provider => RootOf(provider).Publisher);
        Add(provider => RootOf(provider).ConsumerGroups);
        Add(provider => RootOf(provider).DeadLetters);
        Add(provider => RootOf(provider).Jobs);
        Add(provider => RootOf(provider).Processes);
        Add<IProcesses>(provider => RootOf(provider).Processes);
        Add(provider => RootOf(provider).Redis.Commands);
    }

    private void AddHostedServices()
    {
        // Services stop in reverse order. The jobs stop after the consumers, because their runs may take a while.
        services.AddSingleton<IHostedService>(provider => new HostedServiceGroup(RootOf(provider).CreateServerServices()));
        services.AddSingleton<IHostedService>(provider => RootOf(provider).JobService);
        services.AddSingleton<IHostedService>(provider => RootOf(provider).Consumers);
    }

    private DeploymentTypes CreateTypes(IServiceProvider provider)
        => new(provider.GetRequiredService<IOptionsMonitor<RedisCoordinationOptions>>().Get(name));

    private RedisBackend CreateBackend(IServiceProvider provider) => new(
        provider.GetRequiredKeyedService<RedisDeployment>(_key),
        provider.GetRequiredKeyedService<DeploymentTypes>(name),
        provider.GetRequiredService<IOptions<DurableWriterOptions>>(),
        provider.GetRequiredService<TimeProvider>(),
        provider.GetRequiredService<ILoggerFactory>());

    private DeploymentRoot CreateRoot(IServiceProvider provider)
    {
        var types = provider.GetRequiredKeyedService<DeploymentTypes>(name);

        // The container disposes services in reverse order. Resolved here, the leases outlive all users of the root.
        var leases = provider.GetRequiredKeyedService<ILeaseProvider>(_key);
        return new DeploymentRoot(name, _key, types, BackendOf(provider), leases, provider);
    }

    private IBackend BackendOf(IServiceProvider provider) => provider.GetRequiredKeyedService<IBackend>(name);

    private DeploymentRoot RootOf(IServiceProvider provider) => provider.Deployment(name);

    private void Add<T>(Func<IServiceProvider, T> create)
        where T : class
    {
        if (isFirst)
        {
            services.TryAddSingleton(create);
            services.AddKeyedSingleton(name, (provider, _) => provider.GetRequiredService<T>());
        }
        else
        {
            services.TryAddKeyedSingleton(name, (provider, _) => create(provider));
        }
    }
}
