using AspireRedis.Harness;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>One instance of an application, set up as a user would set it up.</summary>
internal sealed class TestHost(IHost host, LogLines log) : IAsyncDisposable
{
    public IRedisStore Store => Get<IRedisStore>();

    public IEventPublisher Events => Get<IEventPublisher>();

    public ILeaseProvider Leases => Get<ILeaseProvider>();

    /// <summary>Gets direct access to Redis. In a cluster, each command goes to the shard of its key.</summary>
    public IDatabase Database => Get<RedisDeployment>() is var deployment && deployment.IsCluster ? RoutedDatabase.Of(deployment)
        : deployment.Database;

    public LogLines Log => log;

    public static async Task<TestHost> StartAsync(string connectionString, Action<RedisCoordinationBuilder>? configure = null)
    {
        // Several tests use one server. With one name, each would count as a new release of the others.
        var builder = Host.CreateEmptyApplicationBuilder(new() { ApplicationName = $"tests-{Guid.NewGuid():N}" });
        var log = new LogLines();
        builder.Logging.AddProvider(log);
        // On a busy machine, commands and replicas can take longer than the default timeouts.
        builder.Configuration.AddInMemoryCollection([new("ConnectionStrings:redis", $"asyncTimeout=15000,{connectionString}")]);
        builder.ConfigureContainer(new DefaultServiceProviderFactory(new() { ValidateScopes = true }));
        var redis = builder.AddRedisCoordination().NamedAfterHost();
        builder.Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = Eventually.DefaultBound);
        configure?.Invoke(redis);
        var host = builder.Build();
        try
        {
            await host.StartAsync();
            return new TestHost(host, log);
        }
        catch
        {
            await ((IAsyncDisposable)host).DisposeAsync();
            throw;
        }
    }

    /// <summary>Lets a host commit to a server that has no append-only file.</summary>
    public static RedisCoordinationBuilder AcceptDataLoss(RedisCoordinationBuilder redis)
    {
        redis.Services.Configure<ServerHealthOptions>(health => health.RequireAppendOnlyFile = false);
        return redis;
    }

    public T Get<T>()
        where T : notnull
        => host.Services.GetRequiredService<T>();

    public async Task<HealthReportEntry> ConsumerHealthAsync()
        => (await Get<HealthCheckService>().CheckHealthAsync(check => check.Name == "consumers")).Entries["consumers"];

    /// <summary>Waits until a health check has a status and a finding.</summary>
    /// <param name="name">The name of the check.</param>
    /// <param name="status">The status.</param>
    /// <param name="finding">A part of a line of <see cref="ReportedFindings.Findings"/>.</param>
    /// <param name="fact">A name or a value that the description must contain.</param>
    public Task UntilHealthAsync(string name, HealthStatus status, string finding = "", string fact = "") => Eventually.HoldsAsync(
        async () =>
        {
            var entry = (await Get<HealthCheckService>().CheckHealthAsync(check => check.Name == name)).Entries[name];
            Assert.True(entry.Status == status, $"{entry.Status}: {entry.Description}");
            Assert.Contains(finding, entry.Data.Findings(), StringComparison.Ordinal);
            Assert.Contains(fact, entry.Description ?? "", StringComparison.Ordinal);
        },
        $"the check {name} is {status}");

    public Task StopAsync() => host.StopAsync();

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
    }
}
