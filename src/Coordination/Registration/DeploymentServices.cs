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

    /// <summary>Returns the key of a deployment's public services; null for the first deployment.</summary>
    /// <exception cref="InvalidOperationException">The deployment was not added.</exception>
    public static string? KeyOf(this IServiceCollection services, string connectionName)
    {
        var names = services.DeploymentNames();
        if (!names.Contains(connectionName))
        {
            throw new InvalidOperationException($"Call AddRedisCoordination(\"{connectionName}\") first.");
        }

        return connectionName == names[0] ? null : connectionName;
    }

    /// <summary>Returns the name of a group's options, which differs between deployments.</summary>
    public static string OptionsNameOf(string? key, string group) => key is null ? group : $"{key}:{group}";

    /// <summary>Returns the root of a deployment.</summary>
    /// <param name="provider">The services of the application.</param>
    /// <param name="connectionName">The connection name; null for the first deployment.</param>
    /// <exception cref="InvalidOperationException">The deployment was not added.</exception>
    public static DeploymentRoot Deployment(this IServiceProvider provider, string? connectionName = null)
        => provider.GetRequiredKeyedService<DeploymentRoot>(connectionName);
}
