using AspireRedis.Coordination.Streams.Consuming;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>A handler that the application has added.</summary>
internal sealed record HandlerRegistration(
    Type Event, string Group, Func<EventType, IServiceScopeFactory, EventRoute> CreateRoute);

/// <summary>Runs the consumer groups of one deployment for the lifetime of the host.</summary>
internal sealed class ConsumerGroupService : BackgroundService
{
    private readonly List<IConsumer> _groups = [];
    private readonly IHostApplicationLifetime? _host;

    /// <exception cref="InvalidOperationException">The handlers or options of a group contradict each other.</exception>
    public ConsumerGroupService(
        IEnumerable<HandlerRegistration> handlers,
        EventTypes events,
        ConsumerFactory createConsumer,
        IOptionsMonitor<ConsumerGroupOptions> groupOptions,
        IServiceScopeFactory scopes,
        IHostApplicationLifetime? host)
    {
        _host = host;
        foreach (var group in handlers.GroupBy(handler => handler.Group))
        {
            var options = groupOptions.Get(group.Key);
            options.Group = group.Key;
            options.Validate();

            var hasKeyLimits = options.MaxKeyRate is not null || options.MaxKeyConcurrency is not null;
            if (hasKeyLimits && !group.Any(handler => events.Of(handler.Event).HasFairnessKey))
            {
                throw new InvalidOperationException(
                    $"The consumer group '{group.Key}' has MaxKeyRate or MaxKeyConcurrency, but its events have no "
                    + "FairnessKey. Set it with ConfigureEvent.");
            }

            foreach (var stream in group.GroupBy(handler => events.Of(handler.Event).Stream))
            {
                ValidateTypes(group.Key, stream, events);
                EventRoute[] routes = [.. stream.Select(handler => handler.CreateRoute(events.Of(handler.Event), scopes))];
                ValidateFairness(group.Key, routes);
                _groups.Add(createConsumer(stream.Key, routes, options));
            }
        }

        Registrations = [.. _groups.Select(group => group.Registration)];
    }

    public IReadOnlyList<ConsumerGroupRegistration> Registrations { get; }

    /// <summary>
    /// Gets an error message for each kind of work that a group in this process keeps trying without success.
    /// </summary>
    public IEnumerable<string> Failures => _groups.SelectMany(group => group.Problems);

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        await Task.WhenAll(_groups.Select(group => group.CreateAsync(cancellationToken))).ConfigureAwait(false);
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // The web server starts last. If its port is in use, the process ends at once, which would interrupt the handlers.
        var applicationStarted = _host?.ApplicationStarted ?? new CancellationToken(canceled: true);
        using var started = CancellationTokenSource.CreateLinkedTokenSource(applicationStarted, stoppingToken);
        await Task.Delay(Timeout.Infinite, started.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // If one group fails, this ends the others, so that the host learns of the failure.
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stoppingToken);
        await Task.WhenAll(_groups.Select(RunAsync)).ConfigureAwait(false);

        async Task RunAsync(IConsumer group)
        {
            try
            {
                await group.RunAsync(ending.Token).ConfigureAwait(false);
            }
            finally
            {
                await ending.CancelAsync().ConfigureAwait(false);
            }
        }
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

    private static void ValidateFairness(string group, EventRoute[] routes)
    {
        if (!routes.Any(route => route.HasFairnessKey))
        {
            return;
        }

        if (Array.Find(routes, route => !route.HasFairnessKey) is { } other)
        {
            throw new InvalidOperationException(
                $"The consumer group '{group}' handles events with a FairnessKey, but '{other.EventName}' in the same "
                + "stream has none. Their order would be lost. Give all these events a FairnessKey.");
        }

        if (Array.Find(routes, route => route.IsBatched) is { } batched)
        {
            throw new InvalidOperationException(
                $"The consumer group '{group}' has a batch handler for '{batched.EventName}', which has a FairnessKey. "
                + "Such events are delivered one at a time, so use an IEventHandler.");
        }
    }
}
