using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination;

/// <summary>Finds the deployments of an application.</summary>
internal static class DeploymentServices
{
    /// <summary>Returns the connection names of the deployments in the order in which they were added.</summary>
    public static IReadOnlyList<string> DeploymentNames(this IServiceCollection services)
    {
        var roots = services.Where(service => service.IsKeyedService && service.ServiceType == typeof(DeploymentRoot));
        return [.. roots.Select(root => (string)root.ServiceKey!)];
    }

    /// <summary>Returns the id of a deployment.</summary>
    /// <exception cref="InvalidOperationException">The deployment was not added.</exception>
    public static DeploymentId IdOf(this IServiceCollection services, string connectionName)
    {
        var names = services.DeploymentNames();
        if (!names.Contains(connectionName))
        {
            throw new InvalidOperationException($"Call AddRedisCoordination(\"{connectionName}\") first.");
        }

        return new(connectionName, connectionName == names[0]);
    }

    /// <summary>Returns the root of a deployment.</summary>
    /// <param name="provider">The services of the application.</param>
    /// <param name="connectionName">The connection name; null for the first deployment.</param>
    /// <exception cref="InvalidOperationException">The deployment was not added.</exception>
    public static DeploymentRoot Deployment(this IServiceProvider provider, string? connectionName = null)
        => provider.GetRequiredKeyedService<DeploymentRoot>(connectionName);
}
