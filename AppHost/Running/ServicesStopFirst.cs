using Aspire.Hosting.Dotnet;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.AppHost;

/// <summary>
/// Stops the services before Aspire stops everything else. Otherwise, Redis could stop before the services, which would then log errors.
/// </summary>
internal sealed class ServicesStopFirst(ResourceCommandService commands, DistributedApplicationModel model)
    : IHostedLifecycleService
{
    public Task StoppingAsync(CancellationToken cancellationToken)
    {
        var services = model.Resources.OfType<DotnetProjectResource>();
        var stops = services.Select(service => commands.ExecuteCommandAsync(service, KnownResourceCommands.StopCommand, cancellationToken));
        // Ignores the results, because Aspire stops all remaining processes anyway.
        return Task.WhenAll(stops);
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
