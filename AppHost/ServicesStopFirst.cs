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
        return Task.WhenAll(services.Select(service => StopAsync(service, cancellationToken)));
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    // Ignores the result, because Aspire stops all remaining processes anyway.
    private async Task StopAsync(DotnetProjectResource service, CancellationToken cancellationToken)
    {
        await commands.ExecuteCommandAsync(service, KnownResourceCommands.StopCommand, cancellationToken);
    }
}
