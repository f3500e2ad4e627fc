using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;
using Xunit;

namespace AspireRedis.Harness;

/// <summary>One instance of an application, set up as a user would set it up, and the builders of all ordinary hosts.</summary>
public sealed class TestHost(IHost host, LogLines log) : IAsyncDisposable
{
    public IServiceProvider Services => host.Services;

    public IRedisStore Store => Get<IRedisStore>();

    public IEventPublisher Events => Get<IEventPublisher>();

    public ILeaseProvider Leases => Get<ILeaseProvider>();

    /// <summary>Gets direct access to Redis. In a cluster, each command goes to the shard of its key.</summary>
    public IDatabase Database => Get<RedisDeployment>() is var deployment && deployment.IsCluster ? RoutedDatabase.Of(deployment)
        : deployment.Database;

    public LogLines Log => log;

    /// <summary>Returns a builder without log output, and without settings from files or the environment.</summary>
    /// <param name="connectionString">The connection string <c>redis</c>, or null for none.</param>
    /// <param name="name">The name of the application, or null for that of the test project.</param>
    public static HostApplicationBuilder CreateBuilder(string? connectionString = null, string? name = null)
    {
        var builder = Host.CreateEmptyApplicationBuilder(new() { ApplicationName = name });
        Connect(builder, connectionString);
        return builder;
    }

    /// <summary>Returns the builder of a web application that listens on a free port, and has no log output.</summary>
    /// <param name="connectionString">The connection string <c>redis</c>, or null for none.</param>
    /// <param name="environment">The name of the environment, or null for the default.</param>
    public static WebApplicationBuilder CreateWebBuilder(string? connectionString = null, string? environment = null)
    {
        var builder = WebApplication.CreateBuilder(new WebApplicationOptions { EnvironmentName = environment });
        builder.Logging.ClearProviders();
        builder.Configuration["urls"] = "http://127.0.0.1:0";
        Connect(builder, connectionString);
        return builder;
    }

    /// <summary>Builds and starts a host. If the start fails, the host is disposed.</summary>
    public static async Task<IHost> BuildAndStartAsync(HostApplicationBuilder builder)
    {
        var host = builder.Build();
        try
        {
            await host.StartAsync();
            return host;
        }
        catch
        {
            await ((IAsyncDisposable)host).DisposeAsync();
            throw;
        }
    }

    /// <summary>Starts an instance of an application that has its own name.</summary>
    public static async Task<TestHost> StartAsync(string connectionString, Action<RedisCoordinationBuilder>? configure = null)
    {
        // On a busy machine, commands and replicas can take longer than the default timeouts.
        // Several tests use one server. With one name, each would count as a new release of the others.
        var builder = CreateBuilder($"asyncTimeout=15000,{connectionString}", $"tests-{Guid.NewGuid():N}");
        var log = new LogLines();
        builder.Logging.AddProvider(log);
        builder.ConfigureContainer(new DefaultServiceProviderFactory(new() { ValidateScopes = true }));
        var redis = builder.AddRedisCoordination().NamedAfterHost();
        builder.Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = Eventually.DefaultBound);
        configure?.Invoke(redis);
        return new TestHost(await BuildAndStartAsync(builder), log);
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

    private static void Connect(IHostApplicationBuilder builder, string? connectionString)
    {
        if (connectionString is not null)
        {
            builder.Configuration["ConnectionStrings:redis"] = connectionString;
        }
    }
}
