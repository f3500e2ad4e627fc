using AspireRedis.Harness;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.AspNetCore;

/// <summary>Tests the connection that <c>AddRedisCoordination</c> creates: its address, when it connects, and its health check.</summary>
public sealed class ConnectionTests : ConnectionTestBase
{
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
}
