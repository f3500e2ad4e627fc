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
        // The host can call this again after Aspire's orchestrator has exited. A new stop command would then hang until it times out.
        if (_stopping is not null)
        {
            return _stopping;
        }

        var services = model.Resources.OfType<DotnetProjectResource>();
        var stops = services.Select(service => commands.ExecuteCommandAsync(service, KnownResourceCommands.StopCommand, cancellationToken));
        // Ignores the results, because Aspire stops all remaining processes anyway.
        _stopping = Task.WhenAll(stops);
        return _stopping;
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
