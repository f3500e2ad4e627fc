using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination;

/// <summary>Runs a consumer and a <see cref="JobMonitor"/> for each job name for the lifetime of the host.</summary>
internal sealed class JobService(JobEnvironment environment, Func<GroupContext, IEventQueue> createQueue, IHostApplicationLifetime? host)
    : ConsumerService(host)
{
    private readonly List<JobHandler> _handlers = [.. environment.Store.Jobs.Select(job => new JobHandler(job, environment))];
    private List<Consumer> _consumers = [];
    private Task _running = Task.CompletedTask;

    public IEnumerable<JobMonitor> Monitors => _handlers.Select(handler => handler.Monitor);

    /// <summary>Gets a finding for each problem of a job or a leader service.</summary>
    public List<Finding> Findings => [.. environment.Alarms.Findings, .. _consumers.SelectMany(consumer => consumer.Findings)];

    public override Task StartAsync(CancellationToken cancellationToken)
    {
        _consumers = _handlers.ConvertAll(handler => new Consumer(handler.Group, createQueue(handler.Group)));
        var monitoring = Monitors.Select(monitor => Background.Start(() => monitor.RunAsync(Stopping)));
        _running = Task.WhenAll([.. monitoring, .. _consumers.Select(ConsumeAsync)]);
        return base.StartAsync(cancellationToken);
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) => _running;

    private async Task ConsumeAsync(Consumer consumer)
    {
        await consumer.CreateAsync(Stopping).ConfigureAwait(false);
        await RunAsync(consumer).ConfigureAwait(false);
    }
}
