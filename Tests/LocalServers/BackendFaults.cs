using System.Reflection;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.LocalServers;

/// <summary>Lets a test replace the storage or the job clock of a host, for example to inject faults.</summary>
internal static class BackendFaults
{
    /// <summary>Replaces a service of the first deployment with one that may wrap it.</summary>
    public static void Decorate<T>(this IServiceCollection services, Func<T, T> decorate)
        where T : class
    {
        var original = services.Last(service => service.ServiceType == typeof(T) && !service.IsKeyedService);
        services.AddSingleton(provider => decorate((T)original.ImplementationFactory!(provider)));
    }

    /// <summary>Passes each commit to a function, together with the storage that would have received it.</summary>
    public static void InterceptCommits(this IServiceCollection services, Func<Commit, IStorage, Task<CommitOutcome>> intercept)
    {
        services.Decorate<IStorage>(inner =>
        {
            var proxy = (InterceptedStorage)DispatchProxy.Create<IStorage, InterceptedStorage>();
            proxy.Storage = inner;
            proxy.Intercept = intercept;
            return (IStorage)proxy;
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
