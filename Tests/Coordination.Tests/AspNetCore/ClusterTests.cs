using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore;

public sealed class ClusterTests(ClusterFixture redis) : IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task Cluster_health_is_degraded_when_a_replica_or_a_shard_is_missing()
    {
        await using var app = await StartAsync();
        await using (await app.Services.GetRequiredService<ILeaseProvider>().AcquireAsync("client"))
        {
            await StatusAsync(app, HealthStatus.Healthy, "");
        }
        var primary = redis.Cluster.Topology.Primaries[0];

        redis.Cluster[redis.Cluster.Topology.ReplicasOf(primary)[0]].Kill();
        await StatusAsync(app, HealthStatus.Degraded, "Warning server:no-replica:");
        redis.Cluster[primary].Kill();
        await StatusAsync(app, HealthStatus.Degraded, "Warning server:silent-shard:");
        Assert.Equal(3, (await app.Services.GetRequiredService<IDeploymentInspector>().DescribeShardsAsync()).Count);
    }

    [Fact]
    public async Task Regions_on_a_cluster_are_rejected_with_an_explanation()
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.Configuration["Regions:Name"] = "north";
        builder.AddRedisCoordination();
        await using var app = builder.Build();
        Assert.Contains("Regions are not supported", (await Assert.ThrowsAsync<NotSupportedException>(() => app.StartAsync())).Message,
            StringComparison.Ordinal);
    }

    private async Task<WebApplication> StartAsync()
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.AddRedisCoordination();
        var app = builder.Build();
        await app.StartAsync();
        return app;
    }

    private static Task StatusAsync(WebApplication app, HealthStatus status, string finding)
        => Eventually.HoldsAsync(async () =>
        {
            var entry = (await app.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries["redis-coordination"];
            Assert.Equal(status, entry.Status);
            Assert.Contains(finding, entry.Data.Findings(), StringComparison.Ordinal);
        }, $"the service is {status}");
}
