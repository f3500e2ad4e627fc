using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination;

/// <summary>Finds the services of one deployment, if an application has several.</summary>
internal static class DeploymentServices
{
    /// <summary>Returns the connection names of the deployments in the order in which they were added.</summary>
    public static IReadOnlyList<string> DeploymentNames(this IServiceCollection services)
        => [.. services.Where(s => s.IsKeyedService && s.ServiceType == typeof(ServerReadings)).Select(s => (string)s.ServiceKey!)];

    /// <summary>Returns the service key of a deployment; null for the first deployment, whose services have no key.</summary>
    /// <exception cref="InvalidOperationException">The deployment was not added.</exception>
    public static string? KeyOf(this IServiceCollection services, string? connectionName)
    {
        var names = services.DeploymentNames();
        return connectionName is null || (names.Count > 0 && connectionName == names[0]) ? null
            : names.Contains(connectionName) ? connectionName
            : throw new InvalidOperationException($"Call AddRedisCoordination(\"{connectionName}\") first.");
    }

    /// <summary>Returns a service provider that prefers the services of one deployment.</summary>
    /// <param name="provider">The service provider of the application.</param>
    /// <param name="key">The service key that <see cref="KeyOf"/> returned.</param>
    public static IServiceProvider Deployment(this IServiceProvider provider, string? key)
        => key is null ? provider : new KeyedFirst(provider, key);

    /// <summary>Resolves services with the key of one deployment. If there is no such service, resolves it without a key.</summary>
    private sealed class KeyedFirst(IServiceProvider provider, string key) : IServiceProvider
    {
        public object? GetService(Type serviceType)
            => ((IKeyedServiceProvider)provider).GetKeyedService(serviceType, key) ?? provider.GetService(serviceType);
    }
}
