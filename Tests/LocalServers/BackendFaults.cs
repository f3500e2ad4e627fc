using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.LocalServers;

/// <summary>Lets a test replace the storage or the job clock of a host, for example to inject faults.</summary>
internal static class BackendFaults
{
    /// <summary>Changes the backend of the first deployment before any feature uses it.</summary>
    public static void ChangeBackend(this IServiceCollection services, Action<IBackend> change)
    {
        var name = services.DeploymentNames()[0];
        var original = services.Last(service => service.ServiceType == typeof(DeploymentRoot) && !service.IsKeyedService);
        services.AddSingleton(provider =>
        {
            change(provider.GetRequiredKeyedService<IBackend>(name));
            return (DeploymentRoot)original.ImplementationFactory!(provider);
        });
    }
}
