using AspireRedis.Harness;
using AspireRedis.Topology;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests the connection that <c>AddRedisCoordination</c> creates: its address, when it connects, and its health check.</summary>
public sealed class ConnectionTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData(null)]
    [InlineData(" ")]
    public async Task Missing_connection_string_is_named_in_the_error(string? connectionString)
    {
        var e = await Assert.ThrowsAsync<InvalidOperationException>(
            () => StartAsync("cache", ("ConnectionStrings:cache", connectionString)));

        Assert.Contains("ConnectionStrings:cache", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Malformed_connection_string_fails_startup()
    {
        var builder = Builder(("ConnectionStrings:redis", "localhost,noSuchOption=1"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        await Assert.ThrowsAsync<ArgumentException>(() => host.StartAsync());
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Durable_write_timeout_is_configurable()
    {
        var builder = Builder(("ConnectionStrings:redis", redis.ConnectionString), ("Redis:DurableWriter:AcknowledgeTimeout", "00:00:07"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        Assert.Equal(TimeSpan.FromSeconds(7), host.Services.GetRequiredService<IOptions<DurableWriterOptions>>().Value.AcknowledgeTimeout);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Connection_is_named_after_the_application_and_is_open_after_host_startup()
    {
        using var host = await StartAsync(("ConnectionStrings:redis", redis.ConnectionString));

        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        Assert.True(deployment.Connection.IsConnected);
        Assert.Equal("Client-Tests", deployment.Connection.ClientName);
        await host.StopAsync();
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Reachable_single_server_is_healthy()
    {
        using var host = await StartAsync(("ConnectionStrings:redis", redis.ConnectionString));

        var entry = await CheckAsync(host);

        Assert.Equal(HealthStatus.Healthy, entry.Status);
        Assert.Contains("is the primary", entry.Description, StringComparison.Ordinal);
        Assert.Contains("ready", entry.Tags);
        await host.StopAsync();
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Endpoint_map_redirects_the_connection_to_another_address()
    {
        // This address is reserved for documentation, so no server responds there.
        const string Inside = "192.0.2.1:6379";
        using var host = await StartAsync(
            "orders-redis", ("ConnectionStrings:orders-redis", Inside),
            ("ORDERS_REDIS_ENDPOINTMAP", $"{Inside}={redis.ConnectionString.Split(',')[0]}"));

        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        Assert.True(await PingAsync(deployment) > TimeSpan.Zero);
        Assert.Equal(Inside, deployment.Connection.GetEndPoints().Single().ToString());
        await host.StopAsync();
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Malformed_endpoint_map_is_rejected_and_the_error_names_the_entry()
    {
        var e = await Assert.ThrowsAsync<FormatException>(
            () => StartAsync(("ConnectionStrings:redis", "localhost"), ("REDIS_ENDPOINTMAP", "192.0.2.1:6379=127.0.0.1")));

        Assert.Contains("192.0.2.1:6379=127.0.0.1", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Startup_fails_when_a_region_is_configured_but_not_registered()
    {
        var builder = Builder(("ConnectionStrings:redis", "localhost"), ("Regions:Name", "north"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        var e = Assert.Throws<InvalidOperationException>(host.Services.GetRequiredService<RedisDeployment>);

        Assert.Contains("Call builder.AddRedisRegion()", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Server_that_is_not_a_primary_is_unhealthy()
    {
        await using var servers = await OwnServers.StartAsync();
        using var host = await StartAsync(("ConnectionStrings:redis", servers.ConnectionString));
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(host)).Status);

        using var admin = await ConnectionMultiplexer.ConnectAsync($"{servers.ConnectionString},allowAdmin=true");
        await admin.GetServers().Single().ExecuteAsync("REPLICAOF", "127.0.0.1", PortAllocator.Next());

        await Eventually.TrueAsync(async () => (await CheckAsync(host)).Status == HealthStatus.Unhealthy, "the health check reports Unhealthy");
        await host.StopAsync();
    }

    [Fact]
    public async Task Host_starts_without_Redis_and_connects_when_it_becomes_available()
    {
        await using var servers = await OwnServers.StartAsync();
        await servers.Server.StopAsync();

        using var host = await StartAsync(("ConnectionStrings:redis", servers.ConnectionString));

        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        // The exception type depends on whether the first connection attempt has already failed.
        await Assert.ThrowsAnyAsync<RedisException>(() => deployment.RunAsync("key", database => database.StringGetAsync("key"),
            repeatable: true));
        Assert.Equal(HealthStatus.Unhealthy, (await CheckAsync(host)).Status);

        await servers.Server.StartAsync();
        await Eventually.TrueAsync(async () => await PingAsync(deployment) > TimeSpan.Zero, "Redis answers");
        await Eventually.TrueAsync(async () => (await CheckAsync(host)).Status == HealthStatus.Healthy, "the health check reports Healthy");
        await host.StopAsync();
    }

    [Fact]
    public async Task Host_starts_without_Sentinels_and_reports_that_it_is_not_connected()
    {
        var nobody = $"127.0.0.1:{PortAllocator.Next()},serviceName=shop,connectTimeout=200,connectRetry=1";

        using var host = await StartAsync(("ConnectionStrings:redis", nobody));

        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        // The exception type depends on whether the first connection attempt has already failed, which takes about as long as starting the
        // host.
        await Assert.ThrowsAnyAsync<RedisException>(() => deployment.RunAsync("key", database => database.StringGetAsync("key"),
            repeatable: true));
        Assert.Equal(HealthStatus.Unhealthy, (await CheckAsync(host)).Status);
        await host.StopAsync();
    }

    private static Task<TimeSpan> PingAsync(RedisDeployment deployment) => deployment.Connection.GetDatabase().PingAsync();

    private static HostApplicationBuilder Builder(params IEnumerable<(string Key, string? Value)> configuration)
    {
        var builder = TestHost.CreateBuilder(name: "Client Tests");
        builder.Configuration.AddInMemoryCollection(configuration.Select(c => KeyValuePair.Create(c.Key, c.Value)));
        return builder;
    }

    private static Task<IHost> StartAsync(params IEnumerable<(string Key, string? Value)> configuration)
        => StartAsync("redis", configuration);

    private static async Task<IHost> StartAsync(
        string connectionName, params IEnumerable<(string Key, string? Value)> configuration)
    {
        var builder = Builder(configuration);
        builder.AddRedisCoordination(connectionName);
        var host = builder.Build();
        await host.StartAsync();
        return host;
    }

    private static async Task<HealthReportEntry> CheckAsync(IHost host)
        => (await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries["redis-coordination"];
}
