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

    /// <exception cref="InvalidOperationException">A group has two handlers for one event type.</exception>
    public ConsumerGroupService(IServiceProvider services, IEnumerable<HandlerRegistration> handlers)
    {
        _host = services.GetService<IHostApplicationLifetime>();
        var events = services.GetRequiredService<EventTypes>();
        var scopes = services.GetRequiredService<IServiceScopeFactory>();
        foreach (var group in handlers.GroupBy(handler => (events.Of(handler.Event).Stream, handler.Group)))
        {
            if (group.FirstOrDefault(handler => events.Of(handler.Event).Type != handler.Event) is { } derived)
            {
                throw new InvalidOperationException(
                    $"{derived.Event} is published as its base class. Add a handler for that class.");
            }

            if (group.CountBy(handler => handler.Event).FirstOrDefault(type => type.Value > 1).Key is { } twice)
            {
                throw new InvalidOperationException(
                    $"The consumer group '{group.Key.Group}' has two handlers for {twice}, which would "
                    + "share the events. Give each handler a group of its own.");
            }

            var options = services.GetRequiredService<IOptionsMonitor<ConsumerGroupOptions>>().Get(group.Key.Group);
            options.Group = group.Key.Group;
            options.Validate();
            EventRoute[] routes = [.. group.Select(handler => handler.CreateRoute(events.Of(handler.Event), scopes))];
            _groups.Add(services.GetRequiredService<ConsumerFactory>()(group.Key.Stream, routes, options));
        }

        Registrations = [.. _groups.Select(group => group.Registration)];
    }

    public IReadOnlyList<ConsumerGroupRegistration> Registrations { get; }

    /// <summary>Gets a sentence for each kind of work that a group in this process keeps trying without success.</summary>
    public IEnumerable<string> Failures => _groups.SelectMany(group => group.Problems);

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        await Task.WhenAll(_groups.Select(group => group.CreateAsync(cancellationToken))).ConfigureAwait(false);
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // The web server starts last. If its port is in use, the process ends at once, which would interrupt the handlers.
        using var started = CancellationTokenSource.CreateLinkedTokenSource(
            _host?.ApplicationStarted ?? new(true), stoppingToken);
        await Task.Delay(Timeout.Infinite, started.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // If one group fails, this ends the others, so that the host learns of the failure.
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stoppingToken);
        await Task.WhenAll(_groups.Select(async group =>
        {
            try
            {
                await group.RunAsync(ending.Token).ConfigureAwait(false);
            }
            finally
            {
                await ending.CancelAsync().ConfigureAwait(false);
            }
        })).ConfigureAwait(false);
    }
}
