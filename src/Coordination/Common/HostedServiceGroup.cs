using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Common;

/// <summary>Runs hosted services that are chosen only when the host starts. They start in order, and stop together.</summary>
/// <remarks>
/// They start before the hosted services of the application, and stop after them. Otherwise, an instance that still writes
/// could seem to have stopped, and a migration would not wait for it.
/// </remarks>
internal sealed class HostedServiceGroup(IHostedService[] services) : BackgroundService, IHostedLifecycleService
{
    public IEnumerable<IHostedService> Services => services;

    public async Task StartingAsync(CancellationToken cancellationToken)
    {
        foreach (var service in services)
        {
            await service.StartAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken)
        => Task.WhenAll(services.Select(service => service.StopAsync(cancellationToken)));

    public override void Dispose()
    {
        foreach (var service in services.OfType<IDisposable>())
        {
            service.Dispose();
        }

        base.Dispose();
    }

    // The host must learn of the first service that fails.
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var running = services.OfType<BackgroundService>().Select(service => service.ExecuteTask!);
        await foreach (var ended in Task.WhenEach(running).ConfigureAwait(false))
        {
            await ended.ConfigureAwait(false);
        }
    }
}
