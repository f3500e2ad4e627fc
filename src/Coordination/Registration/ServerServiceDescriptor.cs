using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination;

/// <summary>
/// Registers a hosted service that monitors or maintains Redis servers. AspireRedis.Testing removes these services.
/// </summary>
internal sealed class ServerServiceDescriptor(string connectionName, Func<IServiceProvider, IHostedService> create)
    : ServiceDescriptor(typeof(IHostedService), create, ServiceLifetime.Singleton)
{
    public string ConnectionName => connectionName;
}
