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
        var original = services.Last(service => service.ServiceType == typeof(IBackend) && name.Equals(service.ServiceKey));
        services.AddKeyedSingleton(name, (provider, key) =>
        {
            var backend = (IBackend)original.KeyedImplementationFactory!(provider, key);
            change(backend);
            return backend;
        });
    }
}
