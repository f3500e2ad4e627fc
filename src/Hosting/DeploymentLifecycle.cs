using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Eventing;
using AspireRedis.Hosting.Health;
using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting;

/// <summary>
/// Prepares a deployment, and holds back its nodes until the deployment may start. Aspire does not do this, because the deployment has
/// no process of its own. Safe for concurrent use.
/// </summary>
internal sealed class DeploymentLifecycle(DeploymentHealth health) : IResourceAnnotation
{
    private readonly RedisDeploymentResource _deployment = health.Deployment;
    private readonly Lock _lock = new();
    private Task? _starting;
    private Task? _joining;

    /// <summary>Assigns the addresses at once, because a resource that the deployment waits for may need them.</summary>
    public async Task InitializeAsync(InitializeResourceEvent @event, CancellationToken cancellationToken)
    {
        try
        {
            _deployment.SetLayout(await _deployment.Runtime.PrepareAsync(_deployment, cancellationToken));
        }
        catch (Exception e)
        {
            _deployment.SetFailure(e);
            await ShowFailureAsync(@event.Services, e);
            return;
        }

        var stopping = @event.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        stopping.Register(() => UnfreezeAllAsync().GetAwaiter().GetResult());
        _ = new RedisNodeWatcher(health, @event.Notifications, @event.Logger).RunAsync(stopping);
        await @event.Eventing.PublishAsync(new ConnectionStringAvailableEvent(_deployment, @event.Services), cancellationToken);
    }

    public Task BeforeNodeStartsAsync(IRedisNodeResource node, IServiceProvider services, CancellationToken cancellationToken)
    {
        if (node.FirstRole == RedisRole.Sentinel)
        {
            // From now on, a failover can change the primary.
            _deployment.PrimaryAtStop = null;
        }

        return WaitUntilNodesMayStartAsync(services, cancellationToken);
    }

    /// <summary>Waits for the dependencies of the deployment. All nodes share one wait.</summary>
    public Task WaitUntilNodesMayStartAsync(IServiceProvider services, CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            if (_starting is null or { IsFaulted: true })
            {
                _starting = Task.Run(() => BeginStartAsync(services), CancellationToken.None);
            }

            return _starting.WaitAsync(cancellationToken);
        }
    }

    /// <summary>Makes the next start wait for the dependencies and for all nodes again.</summary>
    public void OnStopped()
    {
        lock (_lock)
        {
            _starting = null;
        }

        health.WasComplete = false;
    }

    /// <summary>Resumes frozen nodes, so that they can stop.</summary>
    public async Task UnfreezeAllAsync()
    {
        foreach (var node in _deployment.Nodes.Where(node => node.State().IsFrozen))
        {
            try
            {
                await _deployment.Runtime.UnfreezeAsync(node.State().FrozenInstance!, CancellationToken.None);
            }
            catch (InvalidOperationException)
            {
                // The node has stopped in the meantime.
            }
        }
    }

    private ILogger LoggerIn(IServiceProvider services) => services.GetRequiredService<ResourceLoggerService>().GetLogger(_deployment);

    private async Task BeginStartAsync(IServiceProvider services)
    {
        var stopping = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        var eventing = services.GetRequiredService<IDistributedApplicationEventing>();
        await _deployment.WaitForLayoutAsync(stopping);
        try
        {
            // Aspire implements WaitFor and WaitForCompletion in a handler of this event.
            await eventing.PublishAsync(new BeforeResourceStartedEvent(_deployment, services), stopping);

            // This check comes after the wait, because a dependency may restore the files.
            await KeptData.RequireSafeStartAsync(_deployment, stopping);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            await ShowFailureAsync(services, e);
            throw;
        }

        // The watcher sets the state to Running when clients can use the nodes.
        var notifications = services.GetRequiredService<ResourceNotificationService>();
        await notifications.PublishUpdateAsync(_deployment, snapshot => snapshot.WithHealthReports([]) with
        {
            State = KnownResourceStates.Starting,
            StartTimeStamp = DateTime.UtcNow,
            StopTimeStamp = null,
        });
        _joining ??= _deployment.JoinNodesAsync(LoggerIn(services), stopping);
    }

    private Task ShowFailureAsync(IServiceProvider services, Exception reason)
    {
        LoggerIn(services).LogError(reason, "{Deployment} cannot be started: {Reason}", _deployment.Name, reason.Message);
        var notifications = services.GetRequiredService<ResourceNotificationService>();
        return notifications.PublishUpdateAsync(_deployment, snapshot => snapshot with { State = KnownResourceStates.FailedToStart });
    }
}
