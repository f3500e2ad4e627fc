using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>A handler that the application has added.</summary>
internal sealed record HandlerRegistration(
    Type Event, string Group, Func<EventType, IServiceScopeFactory, EventRoute> CreateRoute)
{
    /// <summary>Gets the class of the application's handler; null for the library's own, whose groups any service may run.</summary>
    public Type? Class { get; init; }

    /// <summary>Gets a value indicating whether the handler is a transaction, and has no give-up handler that could do more.</summary>
    public bool ChangesOnlyRedis { get; init; }

    /// <summary>Gets a value indicating whether a later release reports the work that it leaves in the group.</summary>
    public bool ReportsStrandedWork { get; init; }
}

/// <summary>A consumer group that an instance runs.</summary>
internal sealed record ConsumerGroupRegistration(string Stream, string Group);

/// <summary>Runs the consumer groups of one deployment for the lifetime of the host.</summary>
internal sealed class ConsumerGroupService : ConsumerService
{
    private readonly List<Consumer> _groups = [];
    private readonly IHostApplicationLifetime? _host;

    /// <exception cref="InvalidOperationException">The handlers or options of a group contradict each other.</exception>
    public ConsumerGroupService(
        IEnumerable<HandlerRegistration> handlers,
        IEnumerable<GroupContext> projections,
        EventTypes events,
        Func<GroupContext, IEventQueue> createQueue,
        RedisStore marks,
        TimeProvider clock,
        ILogger logger,
        Func<string, ConsumerGroupOptions> optionsOf,
        IServiceScopeFactory scopes,
        WorkPipeline pipeline,
        IHostApplicationLifetime? host)
        : base(host)
    {
        _host = host;
        foreach (var group in handlers.GroupBy(handler => handler.Group))
        {
            var options = optionsOf(group.Key);
            options.Group = group.Key;
            options.ChangesOnlyRedis = group.All(handler => handler.ChangesOnlyRedis);
            options.SkippedNames.UnionWith(options.SkippedTypes.Select(events.SkippedNameOf));
            options.Validate();

            var types = group.Select(handler => events.Of(handler.Event));
            var fairStreams = types.Where(type => type.HasFairnessKey).Select(type => type.Stream).Distinct().ToList();
            ValidateFairness(options, fairStreams);
            foreach (var stream in group.GroupBy(handler => events.Of(handler.Event).Stream))
            {
                ValidateTypes(group.Key, stream, events);
                EventRoute[] routes = [.. stream.Select(handler => handler.CreateRoute(events.Of(handler.Event), scopes))];
                ValidateOrder(group.Key, routes);
                var context = new GroupContext(stream.Key, new EventRoutes(routes, options), options, marks, clock, logger)
                {
                    SharesTenants = fairStreams.Count > 1,
                    Pipeline = pipeline,
                };
                _groups.Add(new Consumer(context, createQueue(context)));
            }
        }

        _groups.AddRange(projections.Select(context => new Consumer(context, createQueue(context))));
        Registrations = [.. _groups.Select(group => group.Registration)];
    }

    public IReadOnlyList<ConsumerGroupRegistration> Registrations { get; }

    /// <summary>
    /// Gets a finding for each kind of work that a group in this instance keeps trying without success.
    /// </summary>
    public IEnumerable<Finding> Findings => _groups.SelectMany(group => group.Findings);

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        await Task.WhenAll(_groups.Select(group => group.CreateAsync(cancellationToken))).ConfigureAwait(false);
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await _host.WaitUntilStartedAsync(Stopping).ConfigureAwait(false);
        await Task.WhenAll(_groups.Select(RunAsync)).ConfigureAwait(false);
    }

    private static void ValidateTypes(string group, IEnumerable<HandlerRegistration> handlers, EventTypes events)
    {
        HashSet<Type> seen = [];
        foreach (var type in handlers.Select(handler => handler.Event))
        {
            if (events.Of(type).Type != type)
            {
                throw new InvalidOperationException(
                    $"{type} is published as its base class. Add a handler for that class.");
            }

            if (!seen.Add(type))
            {
                throw new InvalidOperationException(
                    $"The consumer group '{group}' has two handlers for {type}, which would share the events. "
                    + "Give each handler a group of its own.");
            }
        }
    }

    private static void ValidateFairness(ConsumerGroupOptions options, List<EventStream> fairStreams)
    {
        var hasKeyLimits = options.MaxKeyRate is not null || options.MaxKeyConcurrency is not null;
        if (hasKeyLimits && fairStreams.Count == 0)
        {
            throw new InvalidOperationException(
                $"The consumer group '{options.Group}' has MaxKeyRate or MaxKeyConcurrency, but its events have no "
                + "FairnessKey. Set it with ConfigureEvent.");
        }

        if (fairStreams.Find(stream => !TagsOf(stream).SequenceEqual(TagsOf(fairStreams[0]))) is { } other)
        {
            throw new InvalidOperationException(
                $"The consumer group '{options.Group}' cannot limit a tenant in both '{fairStreams[0].Name}' and "
                + $"'{other.Name}', because they are partitioned differently. Give them the same Partitions, or use two groups.");
        }

        static IEnumerable<string> TagsOf(EventStream stream) => stream.Parts.Select(part => HashTag.Of(part.Key));
    }

    // An ordering key orders only the events of one tenant.
    private static void ValidateOrder(string group, EventRoute[] routes)
    {
        var ordered = routes.Select(route => route.Type).Where(type => type.OrderingKeyOf is not null).ToList();
        if (ordered.Exists(type => type.HasFairnessKey) && ordered.Find(type => !type.HasFairnessKey) is { } other)
        {
            throw new InvalidOperationException(
                $"The consumer group '{group}' handles events with a FairnessKey, but '{other.Name}' in the same "
                + "stream has none. Their order would be lost. Give all these events a FairnessKey.");
        }
    }
}
