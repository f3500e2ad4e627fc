using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>
/// The composition root of one deployment: creates the features on top of its <see cref="IBackend"/>.
/// </summary>
/// <remarks>
/// Each part receives the other parts as constructor arguments, so it cannot get a part of another deployment.
/// Parts that need a Redis server receive the <see cref="RedisBackend"/>, which is a separate service.
/// </remarks>
internal sealed class DeploymentRoot
{
    private readonly IServiceProvider _application;
    private readonly IServiceScopeFactory _scopes;
    private readonly WorkPipeline _pipeline;
    private readonly JobEnvironment _jobEnvironment;

    // The consumers are created on first use, because they need the services of a host.
    private readonly Lazy<ConsumerGroupService> _consumers;

    /// <param name="id">The id of the deployment.</param>
    /// <param name="types">The types of the deployment.</param>
    /// <param name="backend">The backend of the deployment.</param>
    /// <param name="leases">The leases that transactions and jobs acquire.</param>
    /// <param name="application">The services that all deployments share, such as the clock and the loggers.</param>
    public DeploymentRoot(
        DeploymentId id,
        DeploymentTypes types,
        IBackend backend,
        ILeaseProvider leases,
        IServiceProvider application)
    {
        _application = application;
        _scopes = application.GetRequiredService<IServiceScopeFactory>();
        var middleware = application.GetKeyedServices<MiddlewareRegistration>(id.Name).Distinct();
        _pipeline = new WorkPipeline([.. middleware], application.GetService<IWorkObserver>());
        _consumers = new(CreateConsumers);

        Id = id;
        Types = types;
        Backend = backend;
        Clock = application.GetRequiredService<TimeProvider>();

        Store = new RedisStore(
            application.GetRequiredKeyedService<IStorage>(id.Name),
            leases,
            types.Records,
            types.Events,
            types.Channels,
            [.. application.GetKeyedServices<StoreExtensionFactory>(id.Name), CreateProjections],
            Clock,
            Logger<RedisStore>())
        {
            Service = CreateServiceName(),
            SharedNames = types.Options.Release.Shared,
            Headers = new OutgoingHeaders(() => [.. application.GetKeyedServices<IHeaderSource>(id.Name)]),
        };

        var jobs = application.GetKeyedServices<JobDefinition>(id.Name)
            .Concat(RecordMigrations.DefineJobs(types.Records, id.Name))
            .ToList();
        JobStore = new JobStore(Store, application.GetRequiredKeyedService<IJobClock>(id.Name), jobs, Logger<JobStore>());
        var alarms = new JobAlarms(Clock, Logger<JobAlarms>());
        _jobEnvironment = new JobEnvironment(
            JobStore, alarms, backend.Region, leases, Store, backend.ConsumerGroups, _scopes, _pipeline, Clock, Logger<JobHandler>())
        {
            IsOfOtherServiceAsync = IsJobOfOtherServiceAsync,
        };
        JobService = new JobService(_jobEnvironment, backend.CreateQueue, application.GetService<IHostApplicationLifetime>());
        Jobs = new RecurringJobs(JobService, JobStore);
        Migrations = new RecordMigrations(
            Store,
            backend.Region,
            backend.ListWritersAsync,
            Jobs,
            Logger<RecordMigrations>());
        MigrationsAndBuilds = new MigrationsAndBuilds(Migrations, Projections);
        GroupWatcher = new GroupWatcher(
            Service,
            NameOfHost(),
            types.Options.Handlers,
            types.Options.Release.Leaders,
            types.Options.Release.Shared,
            types.Events,
            backend.GroupDirectory,
            backend.SampleGroupAsync,
            backend.Region,
            Clock,
            Logger<GroupWatcher>());
    }

    public DeploymentId Id { get; }

    public DeploymentTypes Types { get; }

    public IBackend Backend { get; }

    public TimeProvider Clock { get; }

    public RedisStore Store { get; }

    public ConsumerGroupService Consumers => _consumers.Value;

    public GroupWatcher GroupWatcher { get; }

    public JobStore JobStore { get; }

    public JobService JobService { get; }

    public IRecurringJobs Jobs { get; }

    public RecordMigrations Migrations { get; }

    public ProjectionService Projections => Store.Extension<ProjectionService>();

    public MigrationsAndBuilds MigrationsAndBuilds { get; }

    /// <summary>Gets the service that trims the streams; null in memory, and before the host has started.</summary>
    public StreamMaintenance? Maintenance { get; private set; }

    public ServerNeeds ServerNeeds => new()
    {
        Durability = Types.Options.Durability ?? Durability.Memory,
        ListsKeys = Projections.All.Count > 0 || JobStore.Jobs.Any(job => job.Class == typeof(RecordMigrations)),
        AllowEviction = FindFlag(nameof(RedisCoordinationOptions.AllowEviction)) ?? Types.Options.AllowEviction,
    };

    private string Service => Store.Service.Value;

    /// <summary>Creates the background work that monitors and maintains the servers.</summary>
    public IHostedService[] CreateServerServices(RedisBackend redis)
    {
        var deployment = redis.Deployment;
        var retention = new StoredRetention(deployment, Service);
        var letters = redis.CreateDeadLetters(Types.Events);
        Maintenance = new StreamMaintenance(
            deployment,
            Types.Events,
            Consumers.Registrations,
            redis.ConsumerGroups,
            retention,
            letters,
            redis.GroupMonitor,
            Clock,
            Logger<StreamMaintenance>());

        return
        [
            new ServerMonitor(
                deployment, redis.Readings, CreateExaminer(), redis.Durability, Clock, Logger<ServerMonitor>(), Id.ServiceKey),
            Maintenance,
            new BareNameMonitor(deployment, Types.Events, Clock, Logger<BareNameMonitor>()),
            new IndexSweeper(deployment, Store, Logger<IndexSweeper>()),
            GroupWatcher,
            Migrations,
        ];
    }

    public ChannelHandlerService<TMessage, THandler> CreateChannelHandlerService<TMessage, THandler>()
        where TMessage : class
        where THandler : class, IChannelHandler<TMessage>
        => new(Backend.Region, Types.Channels.Of(typeof(TMessage)), Backend.Channels, _scopes, Clock, Logger<THandler>());

    public LiveView<TMessage, TValue> CreateLiveView<TMessage, TValue>(
        Func<TMessage, RecordId> keyOf,
        Func<IServiceProvider, string, CancellationToken, Task<TValue>> readAsync)
        where TMessage : class
    {
        // A message type without a valid name must fail the start, and not the first watch.
        _ = Types.Channels.Of(typeof(TMessage));
        var host = _application.GetService<IHostApplicationLifetime>();
        return new(keyOf, readAsync, Backend.Channels, _scopes, host, Logger<ILiveView<TValue>>());
    }

    public LeaderService CreateLeaderService(
        string leaseName,
        LeaseOptions options,
        Func<IServiceProvider, BackgroundService> create)
        => new(leaseName, options, create, _jobEnvironment, _application.GetService<IHostApplicationLifetime>(), Logger<LeaderService>());

    public ReleaseGate CreateReleaseGate(RedisBackend redis)
    {
        var options = Types.Options;
        var release = options.Release;
        var hasOutbox = release.Outboxes.Count > 0;
        var id = ReleaseIds.Of(Types, JobStore.Jobs);
        var check = new ReleaseCheck(Service, release, id, Store, redis.Deployment, Logger<ReleaseCheck>())
        {
            Groups = new GroupRules(Service, release, GroupWatcher, redis.GroupDirectory, redis.Instances),
            Shapes = new ShapeRule(new StoredClasses(Store, redis.Deployment, options.Handlers, Projections.All)),
            Jobs = new JobRule(Service, release.Build, Store, JobStore, redis.Instances),
            Projections = new ProjectionRules(Service, Projections.All, redis.Instances, redis.Deployment),
            Servers = CreateExaminer(),
            OfOtherPackages = [.. release.Comparisons.Select(create => create(_application))],
            DeclaresData = options.Records.Count > 0 || options.Handlers.Count > 0 || JobStore.Jobs.Count > 0 || hasOutbox,
        };
        if (check.DeclaresData)
        {
            Store.Service.ThrowIfMissing();
        }

        var connection = new ConnectionMonitor(redis.Deployment, Logger<ConnectionMonitor>());
        var isDevelopment = _application.GetService<IHostEnvironment>()?.IsDevelopment() == true;
        var host = _application.GetService<IHostApplicationLifetime>();
        var exits = FindFlag(nameof(options.ExitAfterReleaseCheck)) ?? options.ExitAfterReleaseCheck;
        var gate = new ReleaseGate(check, redis.Deployment, connection, host, Logger<ReleaseCheck>())
        {
            IsTool = release.IsTool,
            OnlyWarns = FindFlag(nameof(options.ReleaseCheckOnlyWarns)) ?? options.ReleaseCheckOnlyWarns ?? isDevelopment,
            ConnectionName = Id.Name,
            ExitWith = exits ? release.Exit : null,
            ListGates = () => _application.GetServices<IHostedService>().OfType<ReleaseGate>(),
        };
        Store.Written.RememberAsync = gate.TryRememberSoonAsync;
        return gate;
    }

    public InstanceReporter CreateReporter(RedisBackend redis) => new(
        redis.Deployment,
        redis.Instances.OwnIdPrefix,
        Types.Events,
        [.. Store.Extensions.OfType<IStoreExtension>()],
        Consumers,
        GroupWatcher,
        JobService,
        Migrations,
        MigrationsAndBuilds,
        Clock,
        _application.GetService<IHostApplicationLifetime>(),
        _application.GetService<IHostEnvironment>(),
        _application.GetService<HealthProbe>())
    {
        HasEndpoints = HasWebServer(),
    };

    private async Task<bool> IsJobOfOtherServiceAsync(string name, CancellationToken cancellationToken)
    {
        // Hosts in memory have no reports, so a test learns of each second class at once.
        if (Backend is not RedisBackend redis)
        {
            return true;
        }

        var reports = await redis.Instances.ReadAllAsync(cancellationToken).ConfigureAwait(false);
        var ofOthers = reports.Where(report => report.IsRunning && report.Service != Service);
        return ofOthers.SelectMany(report => report.Jobs).Any(job => job.Name == name);
    }

    private bool HasWebServer()
    {
        // This package does not depend on ASP.NET Core.
        var server = Type.GetType("Microsoft.AspNetCore.Hosting.Server.IServer, Microsoft.AspNetCore.Hosting.Server.Abstractions");
        return server is not null && _application.GetService<IServiceProviderIsService>()?.IsService(server) != false;
    }

    private ServiceName CreateServiceName()
    {
        if (Types.Options.ApplicationName is { } name)
        {
            return new ServiceName(name, IsMissing: false);
        }

        return new ServiceName(NameOfHost(), IsMissing: !Backend.IsInMemory);
    }

    private string NameOfHost() => _application.GetService<IHostEnvironment>()?.ApplicationName ?? AppDomain.CurrentDomain.FriendlyName;

    private ProjectionService CreateProjections(RedisStore store)
        => new(store, Backend.ConsumerGroups, Backend.Region, Logger<ProjectionService>());

    private ConsumerGroupService CreateConsumers() => new(
        Types.Options.Handlers,
        Projections.Groups,
        Types.Events,
        Backend.CreateQueue,
        Store,
        Clock,
        Logger<Consumer>(),
        OptionsOf,
        _scopes,
        _pipeline,
        _application.GetService<IHostApplicationLifetime>());

    private ServerExaminer CreateExaminer()
    {
        var limits = Id.OptionsIn<ServerHealthOptions>(_application).Value;
        var isWaived = FindFlag($"Health:{nameof(limits.RequireAppendOnlyFile)}") == false;
        return new ServerExaminer(ServerNeeds, isWaived ? new() { RequireAppendOnlyFile = false } : limits);
    }

    // AddRedisCoordinationCore binds no settings, but refusals name some as remedies, and a pipeline must never start the service.
    private bool? FindFlag(string key)
    {
        var configuration = _application.GetService<IConfiguration>();
        var setting = configuration?[$"Redis:{Id.Name}:{key}"] ?? configuration?[$"Redis:{key}"];
        if (string.IsNullOrWhiteSpace(setting))
        {
            return null;
        }

        return bool.TryParse(setting, out var flag) ? flag : throw new InvalidOperationException($"Redis:{key} must be true or false.");
    }

    private ConsumerGroupOptions OptionsOf(string group)
        => _application.GetRequiredService<IOptionsFactory<ConsumerGroupOptions>>().Create(Id.OptionsNameOf(group));

    private SafeLogger<T> Logger<T>() => new(_application.GetRequiredService<ILogger<T>>());
}
