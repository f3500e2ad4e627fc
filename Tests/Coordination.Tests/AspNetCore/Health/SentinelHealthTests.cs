using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore.Health;

public sealed class SentinelHealthTests
{
    [Fact]
    public async Task Health_is_degraded_without_a_quorum_and_without_a_replica()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1 });
        var builder = TestHost.CreateBuilder(own.ConnectionString);
        builder.AddRedisCoordination();
        using var host = await TestHost.BuildAndStartAsync(builder);
        var health = host.Services.GetRequiredService<HealthCheckService>();
        await ReportsAsync(HealthStatus.Healthy, "1 replica and 3 Sentinels");

        own.Redis[own.Redis.Topology.Replicas[0]].Kill();
        await ReportsAsync(HealthStatus.Degraded, "Warning server:no-replica");
        await own.Redis[own.Redis.Topology.Replicas[0]].StartAsync();
        await ReportsAsync(HealthStatus.Healthy, "1 replica");

        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        await replica.ExecuteAsync(default, "CONFIG", "SET", "replica-priority", "0");
        await ReportsAsync(HealthStatus.Degraded, "Warning server:no-failover");
        await replica.RestartAsync();
        await ReportsAsync(HealthStatus.Healthy, "1 replica");

        foreach (var sentinel in own.Redis.Topology.Sentinels.Take(2))
        {
            own.Redis[sentinel].Kill();
        }
        await ReportsAsync(HealthStatus.Degraded, "Warning server:no-failover");
        await host.StopAsync();

        Task ReportsAsync(HealthStatus status, string description) => Eventually.HoldsAsync(async () =>
        {
            var entry = (await health.CheckHealthAsync(check => check.Name == "redis-coordination")).Entries["redis-coordination"];
            var shown = status == HealthStatus.Healthy ? entry.Description : entry.Data.Findings();
            Assert.Contains(description, shown, StringComparison.Ordinal);
            Assert.Equal(status, entry.Status);
        }, description, TimeSpan.FromSeconds(60));
    }
}
