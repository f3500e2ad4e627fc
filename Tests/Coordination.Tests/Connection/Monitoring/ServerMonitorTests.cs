using AspireRedis.Coordination.Common;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Monitoring;

public sealed class ServerMonitorTests(SentinelFixture redis) : IClassFixture<SentinelFixture>
{
    [Fact]
    public async Task Host_reports_replication_metrics_and_follows_the_primary_after_a_failover()
    {
        using var telemetry = new Telemetry();
        var builder = TestHost.CreateBuilder(redis.ConnectionString);
        builder.Services.AddRedisCoordinationCore();
        using var host = builder.Build();
        var group = host.Services.GetServices<IHostedService>().OfType<HostedServiceGroup>().Single();
        group.Services.OfType<ServerMonitor>().Single().Interval = TimeSpan.FromMilliseconds(200);
        await host.StartAsync();

        await Eventually.TrueAsync(
            () => telemetry.Values.Contains(("redis.replicas", 2)) && telemetry.Values.Contains(("redis.sentinel.quorum", 1))
                && telemetry.Values.Contains(("redis.sentinels", 3)) && telemetry.Values.Any(v => v.Name == "redis.replication.lag"),
            "all values are measured");
        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        Assert.NotNull(deployment.Primaries[0].Follower);
        Assert.Equal((await redis.Redis.CurrentPrimaryAsync()).Address.ToString(),
            EndPointCollection.ToString(deployment.Primaries[0].EndPoint));

        await deployment.Database.StringSetAsync("redis:disk", "1234 10.0.0.2");
        await deployment.Database.StringSetAsync("redis:backup", DateTimeOffset.UtcNow.AddDays(-1).ToUnixTimeSeconds());
        await Eventually.TrueAsync(
            () => telemetry.Values.Contains(("redis.disk.free", 1234)) && telemetry.Values.Contains(("redis.primary.available", 1))
                && telemetry.Values.Any(v => v is { Name: "redis.backup.age", Value: >= 86_400 and < 2 * 86_400 }),
            "the reports of scripts are measured");

        var inspector = host.Services.GetRequiredService<IDeploymentInspector>();
        var status = await inspector.DescribeAsync();
        Assert.Equal((EndPointCollection.ToString(deployment.Primaries[0].EndPoint), 3, null),
            (status.Primary, status.Sentinels, status.LastFailover));
        Assert.Equal(redis.Redis.Topology.Replicas.Select(r => r.Address.ToString()).Order(StringComparer.Ordinal),
            status.Replicas.Select(r => r.Address));
        Assert.All(status.Replicas, r => Assert.True(r is { IsInSync: true, LagBytes: >= 0 }));

        redis.Redis[redis.Redis.Topology.Replicas[0]].Kill();
        await Eventually.HoldsAsync(async () =>
        {
            Assert.Contains(("redis.replicas", 1), telemetry.Values);
            var left = Assert.Single((await inspector.DescribeAsync()).Replicas);
            Assert.Equal(redis.Redis.Topology.Replicas[1].Address.ToString(), left.Address);
        }, "the loss of a replica is reported", TimeSpan.FromSeconds(60));
        await host.StopAsync();
    }
}
