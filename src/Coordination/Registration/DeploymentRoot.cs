using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>
/// The composition root of one deployment: creates the features on top of its <see cref="IBackend"/>.
/// </summary>
/// <remarks>
/// Each part receives the other parts as constructor arguments, so it cannot get a part of another deployment. The
/// service key is the connection name.
/// </remarks>
internal sealed class DeploymentRoot
{
    private readonly string? _key;
    private readonly IServiceProvider _application;
    private readonly IServiceScopeFactory _scopes;
    private readonly JobEnvironment _jobEnvironment;

    // These parts are created on first use, because they need the services of a host.
    private readonly Lazy<ConsumerGroupService> _consumers;
    private readonly Lazy<InstanceReporter> _reporter;

    /// <param name="name">The connection name.</param>
    /// <param name="key">The key of the public services; null for the first deployment.</param>
    /// <param name="types">The types of the deployment.</param>
    /// <param name="backend">The backend of the deployment.</param>
    /// <param name="leases">The leases that transactions and jobs acquire.</param>
    /// <param name="application">The services that all deployments share, such as the clock and the loggers.</param>
    public DeploymentRoot(
        string name,
        string? key,
        DeploymentTypes types,
        IBackend backend,
        ILeaseProvider leases,
        IServiceProvider application)
    {
        _key = key;
        _application = application;
        _scopes = application.GetRequiredService<IServiceScopeFactory>();
        _consumers = new(CreateConsumers);
        _reporter = new(CreateReporter);

        Name = name;
        Types = types;
        Backend = backend;
        Clock = application.GetRequiredService<TimeProvider>();

        Store = new RedisStore(
            application.GetRequiredKeyedService<IStorage>(name),
            leases,
            types.Records,
            types.Events,
            types.Channels,
            Clock,
            Logger<RedisStore>())
        {
            GetService = type => application.GetKeyedService(type, name),
        };
        Processes = new ProcessClient(Store, application.GetKeyedServices<ProcessDefinition>(name));
        Publisher = new EventPublisher(Store);
        ConsumerGroups = backend.CreateConsumerGroups(types.Events);
        DeadLetters = backend.CreateDeadLetters(types.Events);

        var jobs = application.GetKeyedServices<JobDefinition>(name).Concat(RecordMigrations.DefineJobs(types.Records, name)).ToList();
        JobStore = new JobStore(Store, application.GetRequiredKeyedService<IJobClock>(name), jobs, Logger<JobStore>());
        var alarms = new JobAlarms(Clock, Logger<JobAlarms>());
        _jobEnvironment = new JobEnvironment(
            JobStore, alarms, backend.Region, leases, Store, ConsumerGroups, _scopes, Clock, Logger<JobHandler>());
        JobService = new JobService(_jobEnvironment, backend.CreateQueue);
        Jobs = new RecurringJobs(JobService, JobStore);
        Migrations = new RecordMigrations(
            Store,
            application.GetService<IHostEnvironment>(),
            backend.Region,
            backend.ListWritersAsync,
            Jobs,
            Logger<RecordMigrations>());
    }

    public string Name { get; }

    public DeploymentTypes Types { get; }

    public IBackend Backend { get; }

    /// <summary>Gets the backend, for features that need a Redis server.</summary>
    /// <exception cref="NotSupportedException">The deployment runs in memory.</exception>
    public RedisBackend Redis => Backend as RedisBackend ?? throw new NotSupportedException(
        $"UseInMemoryRedis has replaced the deployment '{Name}', so there is no server for scripts, commands or the "
        + "operators' page. Run this test against real Redis, or register your own IRedisCommands.");

    public TimeProvider Clock { get; }

    public RedisStore Store { get; }

    public ProcessClient Processes { get; }

    public IEventPublisher Publisher { get; }

    public IConsumerGroups ConsumerGroups { get; }

    public IDeadLetters DeadLetters { get; }

    public ConsumerGroupService Consumers => _consumers.Value;

    public JobStore JobStore { get; }

    public JobService JobService { get; }

    public IRecurringJobs Jobs { get; }

    public RecordMigrations Migrations { get; }

    public InstanceReporter Reporter => _reporter.Value;

    /// <summary>Creates the background work that monitors and maintains the servers. A deployment in memory has none.</summary>
    public IHostedService[] CreateServerServices()
    {
        if (Backend is not RedisBackend redis)
        {
            return [];
        }

        // The connection monitor comes first, because the other services need the connection when they start.
        var deployment = redis.Deployment;
        return
        [
            new ConnectionMonitor(deployment, Logger<ConnectionMonitor>()),
            new ServerMonitor(deployment, redis.Readings, redis.Durability, Clock, Logger<ServerMonitor>(), _key),
            new ServerRequirements(deployment, Types.Options.Durability ?? Durability.Memory, Logger<ServerRequirements>()),
            new StreamMaintenance(deployment, Types.Events, redis.CreateDeadLetters(Types.Events), Clock, Logger<StreamMaintenance>()),
            new IndexSweeper(deployment, Store, Logger<IndexSweeper>()),
            Reporter,
            Migrations,
        ];
    }

    public ChannelHandlerService<TMessage, THandler> CreateChannelHandlerService<TMessage, THandler>()
        where TMessage : class
        where THandler : class, IChannelHandler<TMessage>
        => new(Backend.Region, Types.Channels.Of(typeof(TMessage)), Backend.Channels, _scopes, Clock, Logger<THandler>());

    public LeaderService CreateLeaderService(
        string leaseName,
        LeaseOptions options,
        Func<IServiceProvider, BackgroundService> create)
        => new(leaseName, options, create, _jobEnvironment, Logger<LeaderService>());

    private ConsumerGroupService CreateConsumers() => new(
        Types.Options.Handlers,
        Types.Events,
        Backend.CreateQueue,
        Store,
        Clock,
        Logger<Consumer>(),
        OptionsOf,
        _scopes,
        _application.GetService<IHostApplicationLifetime>());

    private InstanceReporter CreateReporter() => new(
        Redis.Deployment,
        Types.Events,
        Processes,
        Consumers,
        JobService,
        Migrations,
        Clock,
        _application.GetService<IHostEnvironment>(),
        _application.GetService<HealthProbe>());

    private ConsumerGroupOptions OptionsOf(string group)
        => _application.GetRequiredService<IOptionsFactory<ConsumerGroupOptions>>().Create(DeploymentServices.OptionsNameOf(_key, group));

    private ILogger<T> Logger<T>() => _application.GetRequiredService<ILogger<T>>();
}
