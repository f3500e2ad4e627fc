using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination.Tests.AspNetCore.Health;

public sealed class UnsuitableServerTests
{
    [Fact]
    public async Task Server_without_an_append_only_file_is_reported_even_if_it_starts_late()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.Rdb });
        own.Server.Kill();
        await using var host = await TestHost.StartAsync(own.ConnectionString);

        await own.Server.StartAsync();

        await host.UntilHealthAsync("redis-server", HealthStatus.Degraded, "Warning server:no-append-only-file");
        host.Get<IOptions<ServerHealthOptions>>().Value.RequireAppendOnlyFile = false;
        await host.UntilHealthAsync("redis-server", HealthStatus.Healthy);
    }

    [Fact]
    public async Task Server_that_is_loading_its_append_only_file_is_not_reported()
    {
        await using var own = await OwnServers.StartAsync();
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        await using var host = await TestHost.StartAsync(own.ConnectionString);
        foreach (var numbers in Enumerable.Range(0, 150_000).Chunk(10_000))
        {
            await Task.WhenAll(numbers.Select(number => admin.Database.StringSetAsync($"key:{number}", number)));
        }

        // The server replies to other clients once in 1,024 commands of the file, and waits 0.2 ms after each command.
        // So it loads for at least 30 s, and the host has time to connect again. Then the test ends the delay.
        await admin.Database.ExecuteAsync("CONFIG", "SET", "key-load-delay", 200);
        await admin.Database.ExecuteAsync("CONFIG", "REWRITE");
        await admin.DisposeAsync();
        await own.Server.StopAsync();
        var starting = own.Server.StartAsync();
        ServerReading? loading = null;
        await Eventually.TrueAsync(async () =>
        {
            // INFO needs its own connection, because StackExchange.Redis closes the test host's connection after each LOADING error.
            var info = (string)(await own.Server.ExecuteAsync(default, "INFO", "all"))!;
            loading = new ServerReading(node: null, NodeFields.OfInfo(info), before: null, DateTimeOffset.UtcNow);

            // The test host sends ECHO when it connects, and no other running client sends that command.
            return loading.Info.Find("loading") == "1" && loading.Info.Find("cmdstat_echo") is not null;
        }, "the host has connected to the loading server");
        await own.Server.ExecuteAsync(default, "CONFIG", "SET", "key-load-delay", "0");
        await starting;

        Assert.Equal("0", loading!.Info.Find("aof_enabled"));
        Assert.Empty(ServerRule.Examine(new DeploymentFacts([loading], new ServerHealthOptions { MinFreeDisk = 0 })));
        await host.UntilHealthAsync("redis-server", HealthStatus.Healthy);
        Assert.Empty(MonitorLog(host, LogLevel.Warning).Concat(MonitorLog(host, LogLevel.Error)));
    }

    [Fact]
    public async Task Appendfsync_no_is_reported_even_with_a_failover_unless_it_is_waived()
    {
        await using var own = await OwnServers.StartAsync(new() { Persistence = RedisPersistence.AofNoFsync });
        await own.Redis.UpdatePrioritiesAsync();

        await using var strict = await TestHost.StartAsync(own.ConnectionString);
        await using var waived = await TestHost.StartAsync(own.ConnectionString, redis => TestHost.AcceptDataLoss(redis));

        await strict.UntilHealthAsync("redis-server", HealthStatus.Degraded, "Warning server:no-fsync");
        await Eventually.TrueAsync(() => !waived.Get<RedisBackend>().Readings.IsEmpty, "the primary has been read");
        await waived.UntilHealthAsync("redis-server", HealthStatus.Healthy);
    }

    [ProgramFact(RequiredProgram.Python)]
    public async Task Server_without_stream_support_is_unhealthy_even_if_it_starts_late()
    {
        await using var redis = await ManagedRedis.StartAsync("no-streams");
        // The health check expects as many replicas as the imitation has.
        await using var placeholder = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        using var proxy = new FaultyProxy(placeholder.ConnectionString);
        await using var host = await TestHost.StartAsync(proxy.ConnectionString);
        await Eventually.TrueAsync(() => !host.Get<RedisBackend>().Readings.IsEmpty, "the primary has been read");

        proxy.Redirect(redis.ConnectionString);
        proxy.DisconnectClients();

        await host.UntilHealthAsync("redis-server", HealthStatus.Unhealthy, "Failure server:missing-command", "XADD");
        Assert.Single(MonitorLog(host, LogLevel.Error), text => text.Contains("XADD", StringComparison.Ordinal));

        proxy.Redirect(placeholder.ConnectionString);
        proxy.DisconnectClients();

        await host.UntilHealthAsync("redis-server", HealthStatus.Healthy);
    }

    private static IEnumerable<string> MonitorLog(TestHost host, LogLevel level)
        => host.Log.Lines.Where(line => line.Level == level && line.Category == typeof(ServerMonitor).FullName).Select(line => line.Text);
}
