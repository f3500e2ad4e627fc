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

        await host.UntilHealthAsync("redis-server", HealthStatus.Degraded, "has no append-only file");
        Assert.Single(MonitorLog(host, LogLevel.Warning), text => text.Contains("append-only", StringComparison.Ordinal));
        host.Get<IOptions<ServerHealthOptions>>().Value.RequireAppendOnlyFile = false;
        await host.UntilHealthAsync("redis-server", HealthStatus.Healthy);
    }

    [Fact]
    public async Task Appendfsync_no_is_accepted_only_with_a_failover()
    {
        await using var own = await OwnServers.StartAsync(new() { Persistence = RedisPersistence.AofNoFsync });
        await own.Redis.UpdatePrioritiesAsync();

        await using var withSentinels = await TestHost.StartAsync(own.ConnectionString);
        await using var direct = await TestHost.StartAsync(await own.Redis.DirectConnectionStringAsync());

        await direct.UntilHealthAsync("redis-server", HealthStatus.Degraded, "appendfsync");
        await Eventually.TrueAsync(() => !withSentinels.Get<RedisBackend>().Readings.IsEmpty, "the primary has been read");
        await withSentinels.UntilHealthAsync("redis-server", HealthStatus.Healthy);
    }

    [ProgramFact(RequiredProgram.Python)]
    public async Task Server_without_stream_support_is_unhealthy_even_if_it_starts_late()
    {
        await using var redis = await ManagedRedis.StartAsync("no-streams");
        await using var placeholder = await OwnServers.StartAsync();
        placeholder.Server.Kill();
        using var proxy = new FaultyProxy(placeholder.ConnectionString);
        await using var host = await TestHost.StartAsync(proxy.ConnectionString);
        // The first server has a replica, and its replacement has none.
        host.Get<IOptions<ServerHealthOptions>>().Value.MinReplicas = 0;

        proxy.Redirect(redis.ConnectionString);

        await host.UntilHealthAsync("redis-server", HealthStatus.Unhealthy, "needs streams");
        Assert.Single(MonitorLog(host, LogLevel.Error), text => text.Contains("XADD", StringComparison.Ordinal));

        await placeholder.Server.StartAsync();
        proxy.Redirect(placeholder.ConnectionString);
        proxy.DisconnectClients();

        await host.UntilHealthAsync("redis-server", HealthStatus.Healthy);
    }

    private static IEnumerable<string> MonitorLog(TestHost host, LogLevel level)
        => host.Log.Lines.Where(line => line.Level == level && line.Category == typeof(ServerMonitor).FullName).Select(line => line.Text);
}
