using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Common;

/// <summary>Runs hosted services that are chosen only when the host starts. They start in order, and stop together.</summary>
internal sealed class HostedServiceGroup(IHostedService[] services) : BackgroundService
{
    public IEnumerable<IHostedService> Services => services;

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        foreach (var service in services)
        {
            await service.StartAsync(cancellationToken).ConfigureAwait(false);
        }

        await base.StartAsync(cancellationToken).ConfigureAwait(false);
    }

    public override Task StopAsync(CancellationToken cancellationToken)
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
