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
/// <param name="environment">The shared services.</param>
/// <param name="host">The lifetime of the host; null if there is none.</param>
/// <param name="logger">The logger.</param>
internal sealed class LeaderService(
    string name,
    LeaseOptions options,
    Func<IServiceProvider, BackgroundService> create,
    JobEnvironment environment,
    IHostApplicationLifetime? host,
    ILogger logger)
    : BackgroundService
{
    private static readonly TimeSpan s_restartDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_minRecoveryPeriod = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_repeatedFailureWindow = TimeSpan.FromMinutes(5);

    private readonly LeaseOptions _options = options with { WaitTimeout = TimeSpan.FromHours(1), StandsBy = true };
    private TimeSpan _recoveryPeriod = s_minRecoveryPeriod;
    private long? _lastFailureAt;

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await host.WaitUntilStartedAsync(stoppingToken).ConfigureAwait(false);

        // Each failure has its own log entry below.
        using var failing = environment.Alarms.Create(name, LogLevel.Debug);
        while (!stoppingToken.IsCancellationRequested)
        {
            try
            {
                var leading = LeadAsync(stoppingToken);
                await leading.WaitAsync(_recoveryPeriod, environment.Clock, stoppingToken)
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
            catch (Exception e) when (RegionNotActiveException.IsCauseOf(e))
            {
                await HandleRefusalAsync(e, failing, stoppingToken).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                Report(e, failing);
                await DelayRestartAsync(stoppingToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// Reports a refused write as a failure, unless the region of the lease has become the standby. If that region
    /// is still active, another deployment has refused the write, and operators need to know.
    /// </summary>
    private async Task HandleRefusalAsync(Exception refusal, JobAlarms.Alarm failing, CancellationToken stopping)
    {
        // The server can refuse a write before this instance learns of a switch, so check again after the delay.
        var wasStandby = environment.Region.IsStandby;
        await DelayRestartAsync(stopping).ConfigureAwait(false);
        if (wasStandby || environment.Region.IsStandby)
        {
            logger.LogInformation("The service of the lease {Lease} waits until its region is active.", name);
            return;
        }

        Report(refusal, failing);
    }

    private async Task DelayRestartAsync(CancellationToken stopping)
    {
        await Task.Delay(s_restartDelay, environment.Clock, stopping)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private void Report(Exception failure, JobAlarms.Alarm failing)
    {
        _recoveryPeriod = NextRecoveryPeriod();
        _lastFailureAt = environment.Clock.GetTimestamp();
        failing.Raise(ServiceFindings.OfFailedWork($"leader:{name}", $"The service of the lease {name} has failed.", failure));
        logger.LogError(
            failure,
            "The service of the lease {Lease} failed, or Redis is unavailable. "
            + "An instance starts the service again soon.",
            name);
    }

    /// <summary>
    /// Returns how long the alarm stays raised after the restart. A service that fails repeatedly, for example after a
    /// timeout, has recovered only when it outlasts the time between its last two failures.
    /// </summary>
    private TimeSpan NextRecoveryPeriod()
    {
        if (_lastFailureAt is null)
        {
            return s_minRecoveryPeriod;
        }

        var interval = environment.Clock.GetElapsedTime(_lastFailureAt.Value);
        return interval < s_repeatedFailureWindow ? s_minRecoveryPeriod + interval : s_minRecoveryPeriod;
    }

    /// <summary>Waits for the lease, and runs the service while this instance holds it.</summary>
    private async Task LeadAsync(CancellationToken stopping)
    {
        await environment.Region.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
        var lease = await environment.Leases.TryAcquireAsync(name, _options, stopping).ConfigureAwait(false);
        if (lease is null)
        {
            return;
        }

        await using var leaseScope = lease.ConfigureAwait(false);
        logger.LogInformation("This instance has the lease {Lease} and starts its service.", name);

        var scope = environment.Scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        scope.ServiceProvider.GetRequiredService<ScopedLease>().Lease = lease;

        // Never disposed, because another thread may be about to cancel it.
        var ending = new CancellationTokenSource();
        using var onStop = stopping.ForwardTo(ending);
        using var onLoss = ILeaseHandle.LossOf(lease)?.OnCancel(() => CancelOnNewThread(ending)) ?? lease.LostToken.ForwardTo(ending);
        var service = create(scope.ServiceProvider);

        // The base class cancels the token of ExecuteAsync as soon as this token is cancelled.
        await StartServiceAsync(service, ending.Token).ConfigureAwait(false);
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

    /// <summary>
    /// <see cref="BackgroundService"/> gives <c>ExecuteAsync</c> a linked token, which only a callback can cancel. That callback
    /// must not wait for the thread pool. It also calls the application, so it must not run on the deadline thread.
    /// </summary>
    private static void CancelOnNewThread(CancellationTokenSource ending)
    {
        var thread = Background.Start(() => new Thread(ending.CancelIgnoringFailures) { IsBackground = true });
        thread.UnsafeStart();
    }

    private async Task StartServiceAsync(BackgroundService service, CancellationToken ending)
    {
        // StartAsync can block its thread, which must not delay the alarm.
        var start = Background.Run(() => service.StartAsync(ending));
        await environment.Alarms.WatchAsync(start, name, $"The service of the lease {name}", ending).ConfigureAwait(false);
        await start.ConfigureAwait(false);
    }

    private async Task StopServiceAsync(BackgroundService service)
    {
        // Some services end their work only in StopAsync, so it must be called before the wait for ExecuteAsync.
        var stop = Background.Run(() => service.StopAsync(CancellationToken.None));
        var end = Task.WhenAll(stop, service.ExecuteTask!);

        var cancelled = new CancellationToken(canceled: true);
        await environment.Alarms.WatchAsync(end, name, $"The service of the lease {name}", cancelled).ConfigureAwait(false);
        if (end.IsFaulted)
        {
            await end.ConfigureAwait(false);
        }
    }
}
