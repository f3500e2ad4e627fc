using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs a service on one instance at a time: the one that holds the lease. Whenever an instance acquires the lease, it
/// creates a new service object.
/// </summary>
/// <param name="name">The name of the lease.</param>
/// <param name="options">The options of the lease.</param>
/// <param name="create">
/// A function that creates the service from a scope. The service can request the lease as <see cref="ILease"/>.
/// </param>
/// <param name="scopes">The factory for the scopes.</param>
/// <param name="region">The role of the region. A standby runs no service.</param>
/// <param name="leases">The provider that acquires the lease.</param>
/// <param name="alarms">The alarms, for a service that fails or does not stop.</param>
/// <param name="clock">The clock for pauses.</param>
/// <param name="logger">The logger.</param>
internal sealed class LeaderService(
    string name,
    LeaseOptions options,
    Func<IServiceProvider, BackgroundService> create,
    IServiceScopeFactory scopes,
    RegionRole region,
    ILeaseProvider leases,
    JobAlarms alarms,
    TimeProvider clock,
    ILogger<LeaderService> logger)
    : BackgroundService
{
    private static readonly TimeSpan s_restartDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_recoveryPeriod = TimeSpan.FromSeconds(10);

    private readonly LeaseOptions _options = options with { AutoRenew = true, WaitTimeout = TimeSpan.FromHours(1) };

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // Each failure has its own log entry below.
        using var failing = alarms.Create(name, LogLevel.Debug);
        while (!stoppingToken.IsCancellationRequested)
        {
            try
            {
                var leading = LeadAsync(stoppingToken);
                await leading.WaitAsync(s_recoveryPeriod, clock, stoppingToken)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (!leading.IsCompleted)
                {
                    // The service keeps running, on this instance or on another one.
                    failing.Clear();
                }

                await leading.ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (stoppingToken.IsCancellationRequested)
            {
                // The host is stopping.
            }
            catch (Exception e)
            {
                failing.Raise($"The service of the lease {name} has failed: {e.Message}");
                logger.LogError(
                    e,
                    "The service of the lease {Lease} failed, or Redis is unavailable. "
                    + "An instance starts the service again soon.",
                    name);
                await Task.Delay(s_restartDelay, clock, stoppingToken)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    /// <summary>Waits for the lease, and runs the service while this instance holds it.</summary>
    private async Task LeadAsync(CancellationToken stopping)
    {
        await region.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
        var lease = await leases.TryAcquireAsync(name, _options, stopping).ConfigureAwait(false);
        if (lease is null)
        {
            return;
        }

        await using var leaseScope = lease.ConfigureAwait(false);
        logger.LogInformation("This instance has the lease {Lease} and starts its service.", name);
        await RunAsync(lease, stopping).ConfigureAwait(false);
    }

    private async Task RunAsync(ILease lease, CancellationToken stopping)
    {
        var scope = ScopedLease.CreateScope(scopes, lease);
        await using var disposal = scope.ConfigureAwait(false);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stopping, lease.LostToken);
        var service = create(scope.ServiceProvider);

        // The base class cancels the token of ExecuteAsync as soon as this token is cancelled.
        await service.StartAsync(ending.Token).ConfigureAwait(false);
        try
        {
            await service.ExecuteTask!.WaitAsync(ending.Token).ConfigureAwait(false);

            // The service has finished. Keep the lease, because another instance that acquired it would repeat the
            // work.
            await Task.Delay(Timeout.Infinite, ending.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (ending.IsCancellationRequested)
        {
            // The host is stopping, or the lease is lost.
        }
        finally
        {
            await StopServiceAsync(service).ConfigureAwait(false);
        }
    }

    private async Task StopServiceAsync(BackgroundService service)
    {
        // Some services end their work only in StopAsync, so it must be called before the wait for ExecuteAsync.
        var stop = Background.Run(() => service.StopAsync(CancellationToken.None));
        var end = Task.WhenAll(stop, service.ExecuteTask!);

        var cancelled = new CancellationToken(canceled: true);
        await alarms.WatchAsync(end, name, $"The service of the lease {name}", cancelled).ConfigureAwait(false);
        if (end.IsFaulted)
        {
            await end.ConfigureAwait(false);
        }
    }
}

/// <summary>
/// Gives the services of a scope access to the lease under which they run. Disposing the scope does not release the
/// lease.
/// </summary>
internal sealed class ScopedLease : ILeaseHandle
{
    private ILease? _lease;

    public string Resource => Lease.Resource;

    public long FencingToken => Lease.FencingToken;

    public CancellationToken LostToken => Lease.LostToken;

    public bool IsHeld => Lease.IsHeld;

    public TimeSpan Remaining => Lease.Remaining;

    Lease? ILeaseHandle.Lease => (Lease as ILeaseHandle)?.Lease;

    public string Family => ILeaseHandle.FamilyOf(Lease);

    public ILease Lease
        => _lease ?? throw new InvalidOperationException("Only leader services and recurring jobs run under a lease.");

    /// <summary>Creates a scope for services that run while the lease is held.</summary>
    public static AsyncServiceScope CreateScope(IServiceScopeFactory scopes, ILease lease)
    {
        var scope = scopes.CreateAsyncScope();
        scope.ServiceProvider.GetRequiredService<ScopedLease>()._lease = lease;
        return scope;
    }

    public LeaseLostException ReportFenceRejection() => Lease.ReportFenceRejection();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
