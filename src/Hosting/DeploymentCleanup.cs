using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Hosting;

/// <summary>Releases the ports, folders and volumes of all deployments when the application has stopped or is disposed.</summary>
internal sealed class DeploymentCleanup : IDisposable
{
    private readonly DistributedApplicationModel _model;
    private readonly IHostApplicationLifetime _lifetime;
    private readonly Lazy<Task> _cleanup;

    public DeploymentCleanup(DistributedApplicationModel model, IHostApplicationLifetime lifetime)
    {
        _model = model;
        _lifetime = lifetime;
        _cleanup = new(() => Task.Run(CleanUpAsync));
        lifetime.ApplicationStopped.Register(Dispose);
    }

    public static void AddTo(IServiceCollection services)
    {
        services.TryAddSingleton<DeploymentCleanup>();

        // This creates the service together with the host, and so before Aspire's orchestrator. Services are disposed in the opposite
        // order, so the orchestrator stops the nodes before the cleanup.
        services.AddOptions<HostOptions>().Configure<DeploymentCleanup>((_, _) => { });
    }

    public void Dispose()
    {
        // Ends the background work of an application that was disposed without StopAsync.
        _lifetime.StopApplication();
        _cleanup.Value.GetAwaiter().GetResult();
    }

    private async Task CleanUpAsync()
    {
        foreach (var regions in _model.Resources.OfType<RedisRegionsResource>())
        {
            await regions.Link.DisposeAsync();
        }

        var deployments = _model.Resources.OfType<RedisDeploymentResource>();
        await Task.WhenAll(deployments.Select(deployment => deployment.CleanUpAsync()));
    }
}
