using Aspire.Hosting.Dotnet;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from src/Hosting/README.md and docs/guides/cluster.md that is not in a sample.</summary>
internal static class HostingSnippets
{
    public static void Options(IDistributedApplicationBuilder builder, IResourceBuilder<DotnetProjectResource> api)
    {
        #region redlock-nodes
        var locks = builder.AddRedlockNodes("locks", 5);
        api.WithReference(locks).WaitFor(locks);
        #endregion
    }

    public static void Users(IResourceBuilder<RedisSentinelResource> redis, IResourceBuilder<DotnetProjectResource> api)
    {
        #region redis-users
        redis.WithUser("api", "~order:* &order-changed +get +set +publish");
        api.WithReference(redis.AsUser("api")).WaitFor(redis);
        #endregion
    }

    public static void Cluster(IDistributedApplicationBuilder builder, IResourceBuilder<DotnetProjectResource> api)
    {
        #region redis-cluster
        var cluster = builder.AddRedisCluster("redis")
            .WithCluster(options => options with { Primaries = 3 })
            .WithReplicas(1);
        api.WithReference(cluster).WaitFor(cluster);
        #endregion
    }

    public static void Tls(IDistributedApplicationBuilder builder, IResourceBuilder<DotnetProjectResource> api)
    {
        #region tls
        var secure = builder.AddRedisSentinel("redis").WithTls();
        api.WithReference(secure).WaitFor(secure);
        #endregion
    }

    public static void Regions(
        IDistributedApplicationBuilder builder,
        IResourceBuilder<RedisSentinelResource> redis,
        IResourceBuilder<DotnetProjectResource> agent,
        IResourceBuilder<DotnetProjectResource> standbyAgent,
        IResourceBuilder<DotnetProjectResource> api,
        IResourceBuilder<DotnetProjectResource> standbyApi)
    {
        #region regions
        var witnesses = builder.AddRedlockNodes("witnesses", 3);
        var regions = redis
            .WithStandbyRegion("eu", witnesses, activeRegion: "us")
            .WithLink(latency: TimeSpan.FromMilliseconds(40));

        agent.WithRegionControl(regions, standby: false);
        standbyAgent.WithRegionControl(regions, standby: true);
        api.WithRegion(regions, standby: false);
        standbyApi.WithRegion(regions, standby: true);
        #endregion
    }

    public static void Server(IDistributedApplicationBuilder builder, IResourceBuilder<DotnetProjectResource> api)
    {
        #region server
        var redis = builder.AddRedisServer("redis").WithDataVolume();
        api.WithReference(redis)
            .WaitFor(redis)
            .WithOperatorPage();
        #endregion
    }
}
