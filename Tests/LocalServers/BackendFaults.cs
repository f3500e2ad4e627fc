using System.Reflection;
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

    /// <summary>Passes each commit to a function, together with the storage that would have received it.</summary>
    public static void InterceptCommits(this IServiceCollection services, Func<Commit, IStorage, Task<CommitOutcome>> intercept)
    {
        services.ChangeBackend(backend =>
        {
            var proxy = (InterceptedStorage)DispatchProxy.Create<IStorage, InterceptedStorage>();
            proxy.Storage = backend.Storage;
            proxy.Intercept = intercept;
            backend.Storage = (IStorage)proxy;
        });
    }
}

/// <summary>The storage that <c>InterceptCommits</c> installs.</summary>
public class InterceptedStorage : DispatchProxy
{
    internal IStorage Storage { get; set; } = null!;

    internal Func<Commit, IStorage, Task<CommitOutcome>> Intercept { get; set; } = null!;

    /// <inheritdoc/>
    protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        => args is [Commit commit] ? Intercept(commit, Storage) : targetMethod!.Invoke(Storage, args);
}
