using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination;

/// <summary>Adds handlers, jobs and settings to one Redis deployment. <c>AddRedisCoordination</c> returns it.</summary>
public sealed class RedisCoordinationBuilder
{
    internal RedisCoordinationBuilder(IServiceCollection services, string connectionName)
    {
        Services = services;
        ConnectionName = connectionName;
    }

    /// <summary>Gets the service collection.</summary>
    public IServiceCollection Services { get; }

    /// <summary>Gets the name of the deployment's connection string.</summary>
    public string ConnectionName { get; }

    /// <summary>Configures the default durability, the default retention and the JSON options.</summary>
    public RedisCoordinationBuilder Configure(Action<RedisCoordinationOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(configure);
        Services.Configure(ConnectionName, configure);
        return this;
    }

    /// <summary>
    /// Describes a record type, which is then checked when the host starts. Types without settings need no call.
    /// </summary>
    public RedisCoordinationBuilder Record<T>(Action<RecordBuilder<T>> configure)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(configure);
        return ConfigureType(options => options.Records, typeof(T), record => configure(new RecordBuilder<T>(record)));
    }

    /// <summary>
    /// Starts a list of the types that live in the same partitions. All other types are in the default partition.
    /// </summary>
    /// <inheritdoc cref="Partitions(string, int)"/>
    public PartitionBuilder Partition(string name, int count) => Partition(new Partitions(name, count));

    /// <summary>
    /// Starts a list of the types that live in the same partitions. All other types are in the default partition.
    /// </summary>
    public PartitionBuilder Partition(Partitions partitions)
    {
        ArgumentNullException.ThrowIfNull(partitions);
        InputLimits.CheckName(partitions.Name, "The name of a partition");
        return new PartitionBuilder(this, partitions);
    }

    /// <summary>
    /// Configures the stream, version, order or retention of an event type. Types without settings need no call.
    /// </summary>
    public RedisCoordinationBuilder ConfigureEvent<T>(Action<EventOptions<T>> configure)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(configure);
        return Configure(options =>
        {
            options.Events.TryAdd(typeof(T), new EventOptions<T>());
            configure((EventOptions<T>)options.Events[typeof(T)]);
        });
    }

    /// <summary>Configures the channel of a message type. Types without settings need no call.</summary>
    public RedisCoordinationBuilder ConfigureChannel<T>(Action<RedisChannelOptions> configure)
        where T : class
        => ConfigureType(options => options.Channels, typeof(T), configure);

    /// <summary>
    /// Runs a handler for the lifetime of the host. The handler is a scoped service, unless you have registered it.
    /// </summary>
    /// <typeparam name="TEvent">The event type.</typeparam>
    /// <typeparam name="THandler">
    /// The handler, which may be an <see cref="ITransactionalHandler{T}"/>. It may also implement
    /// <see cref="IGiveUpHandler{T}"/>.
    /// </typeparam>
    /// <param name="group">
    /// The name of the consumer group. Each group gets every event, and its instances share the work. A group can have
    /// one handler for each event type; a second one makes the host's start fail. Each service needs its own group names.
    /// </param>
    /// <param name="configure">Configures the group, for all its event types; null for the defaults.</param>
    public RedisCoordinationBuilder AddHandler<TEvent, THandler>(
        string group,
        Action<ConsumerGroupOptions>? configure = null)
        where TEvent : class
        where THandler : class, IEventHandler<TEvent>
    {
        var isTransaction = typeof(THandler).IsAssignableTo(typeof(ITransactionalHandler<TEvent>));
        var hasGiveUpHandler = typeof(THandler).IsAssignableTo(typeof(IGiveUpHandler<TEvent>));
        HandlerRegistration handler = new(typeof(TEvent), group, (type, scopes) => new EventHandlerRoute<TEvent, THandler>(type, scopes));
        return Add<THandler>(handler with { ChangesOnlyRedis = isTransaction && !hasGiveUpHandler }, configure);
    }

    /// <summary>
    /// Runs a handler that takes batches of events. The handler is a scoped service, unless you have registered it.
    /// </summary>
    /// <typeparam name="TEvent">The event type.</typeparam>
    /// <typeparam name="THandler">The handler. It may also implement <see cref="IGiveUpHandler{T}"/>.</typeparam>
    /// <inheritdoc cref="AddHandler" path="/param"/>
    public RedisCoordinationBuilder AddBatchHandler<TEvent, THandler>(
        string group,
        Action<ConsumerGroupOptions>? configure = null)
        where TEvent : class
        where THandler : class, IBatchHandler<TEvent>
        => Add<THandler>(new(typeof(TEvent), group, (type, scopes) => new BatchHandlerRoute<TEvent, THandler>(type, scopes)), configure);

    /// <summary>
    /// Subscribes a handler for the lifetime of the host. The handler is a scoped service, unless you have registered
    /// it.
    /// </summary>
    /// <remarks>
    /// If Redis is unavailable, the host starts anyway. The handler receives a gap as soon as it is subscribed.
    /// </remarks>
    /// <typeparam name="TMessage">The message type.</typeparam>
    /// <typeparam name="THandler">The handler.</typeparam>
    public RedisCoordinationBuilder AddChannelHandler<TMessage, THandler>()
        where TMessage : class
        where THandler : class, IChannelHandler<TMessage>
    {
        Services.TryAddScoped<THandler>();
        Services.AddBackgroundWork(
            provider => provider.Deployment(ConnectionName).CreateChannelHandlerService<TMessage, THandler>());
        return this;
    }

    /// <summary>
    /// Adds an <see cref="ILiveView{TValue}"/>, which reads a watched value again whenever a channel message announces its change.
    /// </summary>
    /// <remarks>The watchers of one key share one read, at most every 50 ms. See docs/guides/channels.md.</remarks>
    /// <typeparam name="TMessage">The message that announces a change. Broadcast it in the transaction that makes the change.</typeparam>
    /// <typeparam name="TValue">The type of the values. Each view needs its own.</typeparam>
    /// <param name="keyOf">Returns the key of the value that a message concerns.</param>
    /// <param name="readAsync">
    /// Reads the value of a key, which it gets as text. Each call has its own service scope, and belongs to no request. The token is
    /// cancelled when the key has no watcher left.
    /// </param>
    /// <exception cref="InvalidOperationException">The deployment already has a view of <typeparamref name="TValue"/>.</exception>
    public RedisCoordinationBuilder AddLiveView<TMessage, TValue>(
        Func<TMessage, RecordId> keyOf,
        Func<IServiceProvider, string, CancellationToken, Task<TValue>> readAsync)
        where TMessage : class
    {
        ArgumentNullException.ThrowIfNull(keyOf);
        ArgumentNullException.ThrowIfNull(readAsync);
        if (Services.Any(service => service.ServiceType == typeof(ILiveView<TValue>) && ConnectionName.Equals(service.ServiceKey)))
        {
            throw new InvalidOperationException(
                $"A live view of {typeof(TValue).Name} is already registered. Give each view its own type of value, such as a record.");
        }

        var registration = new DeploymentRegistration(Services, Services.IdOf(ConnectionName));
        registration.Add(provider => provider.Deployment(ConnectionName).CreateLiveView(keyOf, readAsync));
        registration.Add<ILiveView<TValue>>(ViewIn);
        Services.AddBackgroundWork(ViewIn);
        return this;

        LiveView<TMessage, TValue> ViewIn(IServiceProvider provider)
            => provider.GetRequiredKeyedService<LiveView<TMessage, TValue>>(ConnectionName);
    }

    /// <summary>
    /// Runs a background service on exactly one instance of your application: the one that holds a lease. When that
    /// instance stops or loses the lease, another instance creates and starts the service. The service's constructor
    /// can take an <see cref="ILease"/>, whose fencing token the service can pass to a database.
    /// </summary>
    /// <remarks>
    /// An instance asks for the lease only after its host has started.
    /// If <c>ExecuteAsync</c> throws an exception, the service is started again after one second, possibly on another
    /// instance. If the method returns, the service is not started again until the instance stops.
    /// A failure degrades the health until 10 seconds after the restart. If the previous failure was less than five
    /// minutes earlier, the time between the two failures is added.
    /// </remarks>
    /// <typeparam name="TService">The service. Each start creates a new object in its own scope.</typeparam>
    /// <param name="name">
    /// The name of the service, which must be the same on all instances. The lease is named <c>leader:NAME</c>.
    /// </param>
    /// <param name="configure">
    /// Configures the lease; null for the defaults. After a crash, another instance takes over when
    /// <see cref="LeaseOptions.Ttl"/> has expired.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The name is empty or already used by another leader service, or an option is out of range.
    /// </exception>
    public RedisCoordinationBuilder AddLeaderService<TService>(
        string name,
        Action<LeaseOptions>? configure = null)
        where TService : BackgroundService
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);

        var options = new LeaseOptions();
        configure?.Invoke(options);
        options.Validate();

        var leaseName = $"leader:{name}";
        LeaseKeys.Validate(leaseName);
        Reserve(leaseName);
        Services.AddBackgroundWork(provider => provider.Deployment(ConnectionName)
            .CreateLeaderService(leaseName, options, scope => scope.GetRequiredService<TService>()));
        Services.TryAddScoped<TService>();
        return Configure(coordination => coordination.Release.AddLeader(name, typeof(TService)));
    }

    /// <summary>
    /// Runs a job on the schedule of a cron expression. Each occurrence runs on one instance of your application, and
    /// never while an earlier one is still running.
    /// </summary>
    /// <typeparam name="TJob">The job. Each run creates a new object in its own scope.</typeparam>
    /// <param name="name">
    /// The name of the job, without colons and braces. It must be the same on all instances, and unique among all
    /// services.
    /// </param>
    /// <param name="cron">
    /// A cron expression with five fields, or with six fields if it starts with the seconds. See
    /// https://github.com/HangfireIO/Cronos. Pass null if the job runs only with the arguments and schedules of
    /// <see cref="IRecurringJobs.SetAsync"/>.
    /// </param>
    /// <param name="configure">Configures the job, for example its time zone; null for the defaults.</param>
    /// <exception cref="ArgumentException">
    /// The name is invalid or already used by another job, or an option is out of range.
    /// </exception>
    /// <exception cref="FormatException">The cron expression is invalid, or other tools would read it differently.</exception>
    public RedisCoordinationBuilder AddRecurringJob<TJob>(
        string name,
        string? cron,
        Action<RedisJobOptions>? configure = null)
        where TJob : class, IRecurringJob
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);

        if (name.Length > InputLimits.MaxJobNameLength || name.AsSpan().ContainsAny(":{}"))
        {
            throw new ArgumentException(
                $"The job name '{name}' must have at most {InputLimits.MaxJobNameLength} characters, and no colon or brace.",
                nameof(name));
        }

        var options = new RedisJobOptions();
        configure?.Invoke(options);
        options.Validate();
        if (cron is not null)
        {
            CronSchedule.Check(cron, options.TimeZone.Id);
        }

        Reserve($"job:{name}");
        Services.AddKeyedSingleton(ConnectionName, new JobDefinition(name, typeof(TJob), cron?.Trim(), options));
        Services.TryAddScoped<TJob>();
        return this;
    }

    /// <summary>Adds middleware around each event handler, job and step. The first one that you add is the outermost.</summary>
    /// <typeparam name="TMiddleware">The middleware. It is a scoped service, unless you have registered it.</typeparam>
    /// <remarks>Adding the same class again has no effect, so each module may do it. See docs/guides/middleware.md.</remarks>
    public RedisCoordinationBuilder AddMiddleware<TMiddleware>()
        where TMiddleware : class, IWorkMiddleware
    {
        Services.TryAddScoped<TMiddleware>();
        Services.AddKeyedSingleton(ConnectionName, new MiddlewareRegistration(typeof(TMiddleware)));
        return this;
    }

    /// <summary>Adds a source of headers for each event, timer, start and signal, from transactions and from the SQL outbox.</summary>
    /// <typeparam name="TSource">The source. It is a singleton, so it cannot use scoped services.</typeparam>
    /// <inheritdoc cref="AddMiddleware" path="/remarks"/>
    public RedisCoordinationBuilder AddHeaderSource<TSource>()
        where TSource : class, IHeaderSource
    {
        Services.TryAddEnumerable(ServiceDescriptor.KeyedSingleton<IHeaderSource, TSource>(ConnectionName));
        return this;
    }

    /// <summary>Confirms to the release check that this service no longer has a record type, a group, a job or a stream.</summary>
    /// <remarks>This deletes no data. Delete the call once each environment has run the release. See docs/guides/releases.md.</remarks>
    /// <param name="name">
    /// The name of the record type, such as <c>seat</c>, of the group, of the job, or of a stream that it handled. If the service has
    /// dropped a group or a job, its name means nothing else. For a job or records of the same name, prefix <c>job:</c> or <c>record:</c>.
    /// A name with a version, such as <c>seat-held@v1</c>, confirms that no value of that version needs to be read any more.
    /// </param>
    /// <exception cref="ArgumentException">The name is empty.</exception>
    public RedisCoordinationBuilder Removed(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        return Configure(options => options.Release.Removed.Add(name));
    }

    /// <summary>
    /// Lets this service use a name that another service uses with other classes: to write its records, to publish its event, or to run
    /// its group or leader service.
    /// </summary>
    /// <remarks>Only one of the services does each piece of work. See docs/guides/names.md.</remarks>
    /// <param name="name">The name of the record type, the event, the consumer group or the leader service.</param>
    /// <exception cref="ArgumentException">The name is empty.</exception>
    public RedisCoordinationBuilder Shares(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        return Configure(options => options.Release.Shared.Add(name));
    }

    internal void ConfigureGroup(string group, Action<ConsumerGroupOptions> configure)
        => Services.Configure(Services.IdOf(ConnectionName).OptionsNameOf(group), configure);

    private RedisCoordinationBuilder Add<THandler>(
        HandlerRegistration handler,
        Action<ConsumerGroupOptions>? configure)
        where THandler : class
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(handler.Group, "group");
        InputLimits.CheckName(handler.Group, "The name of a group");
        Services.TryAddScoped<THandler>();
        if (configure is not null)
        {
            ConfigureGroup(handler.Group, configure);
        }

        var ofApplication = handler with { Class = typeof(THandler), ReportsStrandedWork = true };
        return Configure(options => options.Handlers.Add(ofApplication));
    }

    /// <summary>Reserves the name of a leader service or a job, and lets its constructor request the lease.</summary>
    internal void Reserve(string name)
    {
        var reserved = new ReservedName(ConnectionName, name);
        var reservations = Services.Where(service => service.ServiceType == typeof(ReservedName));
        if (reservations.Any(service => reserved.Equals(service.ImplementationInstance)))
        {
            throw new ArgumentException(
                $"'{name}' is already registered. Only one of them would run. Use another name.",
                nameof(name));
        }

        Services.AddSingleton(reserved);
        Services.TryAddScoped<ILease>(provider => provider.GetRequiredService<ScopedLease>());
    }

    private RedisCoordinationBuilder ConfigureType<TOptions>(
        Func<RedisCoordinationOptions, Dictionary<Type, TOptions>> all,
        Type type,
        Action<TOptions> configure)
        where TOptions : new()
    {
        ArgumentNullException.ThrowIfNull(configure);
        return Configure(options =>
        {
            all(options).TryAdd(type, new TOptions());
            configure(all(options)[type]);
        });
    }

    private sealed record ReservedName(string ConnectionName, string Name);
}
