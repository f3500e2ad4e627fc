using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>ConnectionTests</c> of several tiers share.</summary>
public abstract class ConnectionTestBase
{
    private protected static Task<TimeSpan> PingAsync(RedisDeployment deployment) => deployment.Connection.GetDatabase().PingAsync();

    private protected static HostApplicationBuilder Builder(params IEnumerable<(string Key, string? Value)> configuration)
    {
        var builder = Host.CreateEmptyApplicationBuilder(new HostApplicationBuilderSettings { ApplicationName = "Client Tests" });
        builder.Configuration.AddInMemoryCollection(configuration.Select(c => KeyValuePair.Create(c.Key, c.Value)));
        return builder;
    }

    private protected static Task<IHost> StartAsync(params IEnumerable<(string Key, string? Value)> configuration)
        => StartAsync("redis", configuration);

    private protected static async Task<IHost> StartAsync(
        string connectionName, params IEnumerable<(string Key, string? Value)> configuration)
    {
        var builder = Builder(configuration);
        builder.AddRedisCoordination(connectionName);
        var host = builder.Build();
        await host.StartAsync();
        return host;
    }

    private protected static async Task<HealthReportEntry> CheckAsync(IHost host)
        => (await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries["redis"];
}
