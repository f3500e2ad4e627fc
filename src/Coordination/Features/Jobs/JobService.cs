using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination;

/// <summary>Runs a consumer and a <see cref="JobMonitor"/> for each job name for the lifetime of the host.</summary>
internal sealed class JobService : IHostedLifecycleService, IDisposable
{
    // The time that interrupted jobs get to end and to record their outcome.
    private static readonly TimeSpan s_interruptTimeout = TimeSpan.FromSeconds(5);

    // Never disposed, because a stuck job may outlive the host.
    private readonly CancellationTokenSource _stopping = new();
    private readonly CancellationTokenSource _outOfTime = new();
    private readonly List<JobHandler> _handlers;
    private readonly JobAlarms _alarms;
    private readonly Func<GroupContext, IEventQueue> _createQueue;
    private List<Consumer> _consumers = [];
    private Task _running = Task.CompletedTask;

    public JobService(JobEnvironment environment, Func<GroupContext, IEventQueue> createQueue)
    {
        _alarms = environment.Alarms;
        _createQueue = createQueue;
        _handlers = [.. environment.Store.Jobs.Select(job => new JobHandler(job, environment, _outOfTime.Token))];
    }

    public IEnumerable<JobMonitor> Monitors => _handlers.Select(handler => handler.Monitor);

    /// <summary>Gets a message for each problem of a job or a leader service.</summary>
    public List<string> Problems => [.. _alarms.Problems, .. _consumers.SelectMany(consumer => consumer.Problems)];

    public Task StartAsync(CancellationToken cancellationToken)
    {
        _consumers = _handlers.ConvertAll(handler => new Consumer(handler.Group, _createQueue(handler.Group)));
        var monitoring = Monitors.Select(monitor => Background.Start(() => monitor.RunAsync(_stopping.Token)));
        _running = Task.WhenAll([.. monitoring, .. _consumers.Select(ConsumeAsync)]);
        return Task.CompletedTask;
    }

    // Called before any service stops, so that the jobs finish while the other services stop.
    public Task StoppingAsync(CancellationToken cancellationToken) => _stopping.CancelAsync();

    public async Task StopAsync(CancellationToken cancellationToken)
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _running.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Dispose();
        await _running.WaitAsync(s_interruptTimeout, CancellationToken.None)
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

    private async Task ConsumeAsync(Consumer consumer)
    {
        await consumer.CreateAsync(_stopping.Token).ConfigureAwait(false);
        await consumer.RunAsync(_stopping.Token).ConfigureAwait(false);
        await consumer.WhenHandlersEndAsync().ConfigureAwait(false);
    }
}
