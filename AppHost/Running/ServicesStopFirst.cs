using Aspire.Hosting.Dotnet;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.AppHost;

/// <summary>
/// Stops the services before Aspire stops everything else. Otherwise, Redis could stop before the services, which would then log errors.
/// </summary>
internal sealed class ServicesStopFirst(ResourceCommandService commands, DistributedApplicationModel model)
    : IHostedLifecycleService
{
    private Task? _stopping;

    public Task StoppingAsync(CancellationToken cancellationToken)
    {
        var services = model.Resources.OfType<DotnetProjectResource>();
        var stops = services.Select(service => commands.ExecuteCommandAsync(service, KnownResourceCommands.StopCommand, cancellationToken));
        // A host can be stopped twice. By then, Aspire's orchestrator has exited, and a command would wait for it until the timeout.
        _stopping ??= Task.WhenAll(stops);
        return _stopping;
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
