using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>Identifies one deployment of an application.</summary>
/// <param name="Name">The connection name.</param>
/// <param name="IsFirst">true if the application has added no deployment before this one; otherwise, false.</param>
internal sealed record DeploymentId(string Name, bool IsFirst)
{
    /// <summary>Gets the key with which the application can replace a service; null for the first deployment.</summary>
    public string? ServiceKey => IsFirst ? null : Name;

    /// <summary>Gets the name under which <see cref="OptionsIn"/> finds the options of this deployment.</summary>
    public string OptionsName => ServiceKey ?? Options.DefaultName;

    public IOptions<T> OptionsIn<T>(IServiceProvider services)
        where T : class
    {
        if (IsFirst)
        {
            return services.GetRequiredService<IOptions<T>>();
        }

        return Options.Create(services.GetRequiredService<IOptionsMonitor<T>>().Get(OptionsName));
    }

    /// <summary>Returns the name of a group's options, which differs between deployments.</summary>
    public string OptionsNameOf(string group) => IsFirst ? group : $"{Name}:{group}";
}
