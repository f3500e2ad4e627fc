using AspireRedis.Coordination;

namespace AspireRedis.ServiceDefaults;

/// <summary>
/// Delays the shutdown of a service. In the meantime, <c>/health</c> returns 503, but the service still handles requests, so that load
/// balancers have time to stop sending new ones. The setting <c>Drain:For</c> is the duration of this period. Default 5 s, or 0 in
/// Development.
/// </summary>
internal sealed class Draining(IConfiguration configuration, IHostEnvironment environment, TimeProvider clock) : IHostedLifecycleService
{
    private readonly TimeSpan _period =
        configuration.GetSetting("Drain:For", environment.IsDevelopment() ? TimeSpan.Zero : TimeSpan.FromSeconds(5));

    private volatile bool _isStopping;

    public bool IsStopping => _isStopping;

    public async Task StoppingAsync(CancellationToken cancellationToken)
    {
        _isStopping = true;
        await Task.Delay(_period, clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
