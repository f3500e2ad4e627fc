using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Streams.Consuming;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination;

/// <summary>Adds handlers and settings to one Redis deployment. <c>AddRedisCoordination</c> returns it.</summary>
public sealed class RedisCoordinationBuilder
{
    private const DynamicallyAccessedMemberTypes Constructors = DynamicallyAccessedMemberTypes.PublicConstructors;

    internal RedisCoordinationBuilder(IServiceCollection services, string connectionName)
        => (Services, ConnectionName) = (services, connectionName);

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

    /// <summary>Configures the name or the partitions of a record type. Types without settings need no call.</summary>
    public RedisCoordinationBuilder ConfigureRecord<T>(Action<RecordOptions> configure)
        where T : class
        => ConfigureType(options => options.Records, typeof(T), configure);

    /// <summary>Configures the stream, version, partitions or retention of an event type. Types without settings need no call.</summary>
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
    public RedisCoordinationBuilder ConfigureChannel<T>(Action<ChannelOptions> configure)
        where T : class
        => ConfigureType(options => options.Channels, typeof(T), configure);

    /// <summary>Runs a handler for the lifetime of the host. The handler is a scoped service, unless you have registered it.</summary>
    /// <typeparam name="TEvent">The event type.</typeparam>
    /// <typeparam name="THandler">The handler. It may also implement <see cref="IGiveUpHandler{T}"/>.</typeparam>
    /// <param name="group">
    /// The name of the consumer group. Each group gets every event, and its instances share the work. A group can have one handler for each
    /// event type; a second one makes the host's start fail.
    /// </param>
    /// <param name="configure">Configures the group, for all its event types; null for the defaults.</param>
    public RedisCoordinationBuilder AddHandler<TEvent, [DynamicallyAccessedMembers(Constructors)] THandler>(
        string group, Action<ConsumerGroupOptions>? configure = null)
        where TEvent : class
        where THandler : class, IEventHandler<TEvent>
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        Services.TryAddScoped<THandler>();
        if (configure is not null)
        {
            Services.Configure(group, configure);
        }
        return Configure(options => options.Handlers.Add(new(typeof(TEvent), group, EventRoute.To<TEvent, THandler>)));
    }

    /// <summary>
    /// Subscribes a handler for the lifetime of the host. The handler is a scoped service, unless you have registered it.
    /// </summary>
    /// <remarks>If Redis is unavailable, the host starts anyway. The handler receives a gap as soon as it is subscribed.</remarks>
    /// <typeparam name="TMessage">The message type.</typeparam>
    /// <typeparam name="THandler">The handler.</typeparam>
    public RedisCoordinationBuilder AddChannelHandler<TMessage, [DynamicallyAccessedMembers(Constructors)] THandler>()
        where TMessage : class
        where THandler : class, IChannelHandler<TMessage>
    {
        var key = Services.KeyOf(ConnectionName);
        Services.TryAddScoped<THandler>();
        Services.AddSingleton<IHostedService>(
            provider => ActivatorUtilities.CreateInstance<ChannelHandlerService<TMessage, THandler>>(provider.Deployment(key)));
        return this;
    }

    private RedisCoordinationBuilder ConfigureType<TOptions>(
        Func<RedisCoordinationOptions, Dictionary<Type, TOptions>> all, Type type, Action<TOptions> configure)
        where TOptions : new()
    {
        ArgumentNullException.ThrowIfNull(configure);
        return Configure(options =>
        {
            all(options).TryAdd(type, new TOptions());
            configure(all(options)[type]);
        });
    }
}
