using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination;

/// <summary>Runs a <see cref="JobScheduler"/> for each job name for the lifetime of the host.</summary>
internal sealed class JobService(IEnumerable<JobScheduler> schedulers, TimeProvider clock)
    : IHostedLifecycleService, IDisposable
{
    // The time that interrupted jobs get to end and to record their outcome, after the host's own timeout.
    private static readonly TimeSpan s_interruptTimeout = TimeSpan.FromSeconds(5);

    // Never disposed, because a stuck job may outlive the host.
    private readonly CancellationTokenSource _stopping = new();
    private readonly CancellationTokenSource _outOfTime = new();
    private Task _running = Task.CompletedTask;

    public IReadOnlyDictionary<string, JobScheduler> Schedulers { get; }
        = schedulers.ToDictionary(scheduler => scheduler.Job.Name);

    public Task StartAsync(CancellationToken cancellationToken)
    {
        _running = Task.WhenAll(Schedulers.Values.Select(RunInBackgroundAsync));
        return Task.CompletedTask;
    }

    // Called before any service stops, so that the jobs finish while the other services stop.
    public Task StoppingAsync(CancellationToken cancellationToken) => _stopping.CancelAsync();

    public async Task StopAsync(CancellationToken cancellationToken)
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _running.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Dispose();
        await _running.WaitAsync(s_interruptTimeout, clock, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public void Dispose()
    {
        _ = _stopping.CancelAsync();
        _ = _outOfTime.CancelAsync();
    }

    private Task RunInBackgroundAsync(JobScheduler scheduler)
        => Background.Run(() => scheduler.RunAsync(_stopping.Token, _outOfTime.Token));
}
