using System.Net.Sockets;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination.Tests.AspNetCore.Health;

public sealed class ServerHealthTests
{
    [Fact]
    public async Task Resource_problems_on_the_primary_degrade_health_but_never_make_it_unhealthy()
    {
        DiskLimit.PrepareForChildren();
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var host = await TestHost.StartAsync(own.ConnectionString);
        var monitor = host.Services.Deployment()
            .CreateServerServices(host.Services.GetRequiredService<RedisBackend>())
            .OfType<ServerMonitor>().Single();
        var database = host.Services.GetRequiredService<RedisDeployment>().Database;
        var limits = host.Services.GetRequiredService<IOptions<ServerHealthOptions>>().Value;
        await monitor.RefreshAsync(default);
        var healthy = await CheckAsync(host);
        Assert.Equal((HealthStatus.Healthy, null), (healthy.Status, healthy.Description));

        await database.StringSetAsync("large", new string('a', 5_000_000));
        await FoundAsync("low-memory", LimitAsync);

        await SetAsync("maxmemory-policy", "allkeys-lru");
        // The limit is smaller than the large value, so Redis must evict that value.
        await SetAsync("maxmemory", "4mb");
        await FoundAsync("evicted-keys");
        await SetAsync("maxmemory", "1gb");

        await SetAsync("maxclients", "1");
        using (var refused = new TcpClient())
        {
            await refused.ConnectAsync(own.Server.Node.Host, own.Server.Node.Port);
            await FoundAsync("connections");
        }

        // A freeze can also cause rejections, for which a higher limit is no remedy.
        await SetAsync("maxclients", "10000");
        await monitor.RefreshAsync(default);
        Assert.DoesNotContain("server:connections", (await CheckAsync(host)).Data.Findings(), StringComparison.Ordinal);

        limits.MinFreeDisk = long.MaxValue;
        await FoundAsync("disk-space");

        own.Redis[own.Redis.Topology.Replicas[0]].Kill();
        await FoundAsync("replica-behind (0 1)");

        // With "appendfsync always", the server would exit instead.
        await SetAsync("appendfsync", "everysec");
        DiskLimit.Fill(own.Server.ProcessId);
        await database.StringSetAsync("beyond", new string('a', 100_000));
        await FoundAsync("disk-failure");
        DiskLimit.Free(own.Server.ProcessId);

        Task SetAsync(string setting, string value) => database.ExecuteAsync("CONFIG", "SET", setting, value);

        // Reads the memory usage each time, because temporary buffers are released after a moment.
        async Task LimitAsync()
        {
            var info = NodeFields.OfInfo((string)(await database.ExecuteAsync("INFO", "memory"))!);
            await SetAsync("maxmemory", $"{info.Number("used_memory") * 11 / 10}");
        }

        Task FoundAsync(string problem, Func<Task>? causeAsync = null) => Eventually.HoldsAsync(async () =>
        {
            await (causeAsync?.Invoke() ?? Task.CompletedTask);
            await monitor.RefreshAsync(default);
            var entry = await CheckAsync(host);
            Assert.Equal(HealthStatus.Degraded, entry.Status);
            Assert.Contains($"Warning server:{problem}", entry.Data.Findings(), StringComparison.Ordinal);
        }, problem);
    }

    [Theory]
    [InlineData("")]
    [InlineData(",user=reader,password=secret")]
    public async Task Priority_of_the_primary_degrades_health_if_the_user_may_read_it(string login)
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1 });
        foreach (var node in own.Redis.Processes.Values)
        {
            await node.ExecuteAsync(default, "ACL", "SETUSER", "reader", "on", ">secret", "~*", "&*", "+@all");
        }
        await using var host = await TestHost.StartAsync(own.ConnectionString + login);

        await host.UntilHealthAsync("redis-server", HealthStatus.Degraded, "Warning server:former-primary (100)");

        await own.Redis.UpdatePrioritiesAsync();
        await host.UntilHealthAsync("redis-server", HealthStatus.Healthy);
    }

    [Fact]
    public async Task Monitor_adds_nothing_to_the_ACL_log_if_it_may_not_read_settings()
    {
        await using var own = await OwnServers.StartAsync();
        await own.Server.ExecuteAsync(default, "ACL", "SETUSER", "service", "on", ">secret", "~*", "&*", "+@all", "-config");
        var builder = TestHost.CreateBuilder($"{own.ConnectionString},user=service,password=secret");
        builder.AddRedisCoordination().NamedAfterHost();
        using var host = builder.Build();
        var redis = host.Services.GetRequiredService<RedisBackend>();
        var monitor = host.Services.Deployment().CreateServerServices(redis).OfType<ServerMonitor>().Single();
        // StackExchange.Redis tries CONFIG when it connects.
        await redis.Deployment.RunAsync("key", database => database.PingAsync(), repeatable: true);
        await own.Server.ExecuteAsync(default, "ACL", "LOG", "RESET");

        await monitor.RefreshAsync(default);
        await monitor.RefreshAsync(default);

        Assert.Empty((object?[])(await own.Server.ExecuteAsync(default, "ACL", "LOG"))!);
        var commands = (string)(await own.Server.ExecuteAsync(default, "INFO", "commandstats"))!;
        Assert.Contains("cmdstat_eval:calls=1,", commands, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("other.example.org:6379")]
    [InlineData("serviceName=other")]
    [InlineData("defaultDatabase=1")]
    public async Task Changed_address_degrades_health_until_the_change_is_undone(string change)
    {
        await using var own = await OwnServers.StartAsync();
        await using var host = await TestHost.StartAsync(own.ConnectionString);
        var configuration = (IConfigurationRoot)host.Get<IConfiguration>();

        configuration["ConnectionStrings:redis"] = $"{own.ConnectionString},{change},password=secret";
        configuration.Reload();
        configuration.Reload();

        await host.UntilHealthAsync("redis-server", HealthStatus.Degraded, "Warning changed-address", change);
        Assert.DoesNotContain("secret", Assert.Single(host.Log.Of(typeof(AddressWatch).FullName!)), StringComparison.Ordinal);
        Assert.NotEqual("secret", host.Get<RedisDeployment>().Primaries[0].Options.Password);

        configuration["ConnectionStrings:redis"] = own.ConnectionString;
        configuration.Reload();
        await host.UntilHealthAsync("redis-server", HealthStatus.Healthy);
    }

    private static async Task<HealthReportEntry> CheckAsync(TestHost host)
        => (await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries["redis-server"];
}
