using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Dotnet;
using Aspire.Hosting.Testing;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Health;
using AspireRedis.Hosting.Resources;
using AspireRedis.Regions;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the resources for two regions without starting them.</summary>
public sealed class RegionsModelTests
{
    [Fact]
    public async Task Enabling_regions_creates_two_Redis_deployments_with_one_agent_each()
    {
        await using var app = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}", "--Redis:Regions=true");

        var regions = Assert.Single(app.Resources.OfType<RedisRegionsResource>());
        Assert.Equal(("redis-regions", "us", "eu"), (regions.Name, regions.ActiveRegion, regions.StandbyRegion));
        Assert.Equal(["redis-1", "redis-2", "redis-sentinel-1", "redis-sentinel-2", "redis-sentinel-3"],
            regions.Active.Nodes.Select(n => n.Name));
        Assert.Equal(regions.Active.Nodes.Select(n => n.Name.Replace("redis-", "redis-eu-", StringComparison.Ordinal)
            .Replace("redis-eu-redis-eu-", "redis-eu-redis-", StringComparison.Ordinal)), regions.Standby.Nodes.Select(n => n.Name));
        Assert.Equal(("shop", "shop-eu"), (regions.Active.Options.ServiceName, regions.Standby.Options.ServiceName));
        Assert.Equal(3, regions.Witnesses.Nodes.Count);
        Assert.Equal(
            ["inventory-api", "inventory-api-eu", "notifications-worker", "notifications-worker-eu", "orders-api", "orders-api-eu",
                "region-agent-eu", "region-agent-us"],
            app.Resources.OfType<DotnetProjectResource>().Select(p => p.Name).Order());
        // The standby's main replica must start after the primary that it replicates from.
        Assert.Contains(regions.Standby.Nodes[0].Annotations.OfType<WaitAnnotation>(), w => w.Resource == regions.Active.Nodes[0]);
        Assert.EndsWith(",serviceName=shop,user=app,password={redis-secret.app}", regions.Active.ConnectionStringExpression.ValueExpression,
            StringComparison.Ordinal);
        Assert.EndsWith(",serviceName=shop-eu,user=app,password={redis-eu-secret.app}",
            regions.Standby.ConnectionStringExpression.ValueExpression, StringComparison.Ordinal);
        Assert.All([regions.Active, regions.Standby],
            region => Assert.Equal(["inventory", "orders", "notifications"], region.Users.Select(u => u.Name)));
    }

    [Theory]
    [InlineData("Redis:Regions requires Redis:Topology 'sentinel'", "--Redis:Topology=single")]
    [InlineData("Redis:KeepData cannot be combined", "--Redis:KeepData=true")]
    [InlineData("Redis:LinkLatency is", "--Redis:LinkLatency=00:01:00")]
    public async Task Settings_that_are_incompatible_with_regions_are_rejected_by_name(
        string message, params string[] settings)
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(() => BuildAsync([$"--Redis:Mode={RedisMode.ForModel}", "--Redis:Regions=true", .. settings]));
        Assert.Contains(message, error.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void Deployment_accepts_only_one_validly_configured_standby_region()
    {
        var builder = OwnModel.Create(RedisMode.ForModel);
        var witnesses = builder.AddRedlockNodes("witnesses", 3);
        var redis = builder.AddRedisSentinel("data").WithReplicas(1);
        Assert.Throws<ArgumentException>(() => redis.WithStandbyRegion("home", witnesses));
        Assert.Throws<ArgumentOutOfRangeException>(() => redis.WithStandbyRegion("eu", witnesses).WithLink(TimeSpan.FromSeconds(-1)));
        Assert.Throws<InvalidOperationException>(() => redis.WithStandbyRegion("asia", witnesses));
        Assert.Throws<InvalidOperationException>(
            () => builder.AddRedisSentinel("other").WithPassword(builder.AddParameter("chosen", "s3cret")).WithStandbyRegion("eu", witnesses));
        Assert.Throws<InvalidOperationException>(
            () => builder.AddRedisSentinel("alone").WithSentinels(0).WithStandbyRegion("eu", witnesses));
        Assert.Equal(1, Assert.Single(builder.Resources.OfType<RedisRegionsResource>()).Standby.Options.Replicas);
    }

    [Theory]
    [InlineData("us", "us", ResourceCommandState.Disabled)]
    [InlineData("us", "none", ResourceCommandState.Enabled)]
    [InlineData("none", "none", ResourceCommandState.Disabled)]
    public async Task Promote_command_is_enabled_after_the_lease_of_the_active_region_expires(string active, string holder,
        ResourceCommandState expected)
    {
        await using var app = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}", "--Redis:Regions=true");
        var promote = Assert.Single(app.Resources.OfType<RedisRegionsResource>().Single().Annotations.OfType<ResourceCommandAnnotation>(),
            c => c.Name == "promote");
        Assert.NotNull(promote.ConfirmationMessage);
        var snapshot = new CustomResourceSnapshot
        {
            ResourceType = "Redis regions",
            Properties = [new("redis.region.active", active), new("redis.region.holder", holder)],
        };
        using var services = new ServiceCollection().BuildServiceProvider();
        Assert.Equal(expected, promote.UpdateState(new UpdateCommandStateContext { ResourceSnapshot = snapshot, Services = services }));
    }

    [Theory]
    [InlineData("eu", false, "10.0.0.1:6379", null, ResourceCommandState.Enabled)]
    [InlineData("eu", true, "10.0.0.1:6379", null, ResourceCommandState.Disabled)]
    // A failback is impossible if the link to the region is down, if its main replica is unreachable, or if no region accepts writes.
    [InlineData("eu", false, "10.0.0.1:6379", 30.0, ResourceCommandState.Disabled)]
    [InlineData("eu", false, null, null, ResourceCommandState.Disabled)]
    [InlineData(null, false, "10.0.0.1:6379", null, ResourceCommandState.Disabled)]
    public async Task Failback_command_is_enabled_when_a_lost_region_returns_and_is_not_replicating(string? holder, bool isInSync,
        string? head, double? silent, ResourceCommandState expected)
    {
        var status = new RegionStatus("eu", 2, holder, 3, 3,
        [
            new RegionReport("eu", true, "10.0.0.2:6379", 2, 2, 3, false, null, null),
            new RegionReport("us", false, head, 2, 2, 0, isInSync, null, silent is { } s ? TimeSpan.FromSeconds(s) : null),
        ]);
        await using var app = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}", "--Redis:Regions=true");
        var failback = Assert.Single(app.Resources.OfType<RedisRegionsResource>().Single().Annotations.OfType<ResourceCommandAnnotation>(),
            c => c.Name == "failback");
        Assert.NotNull(failback.ConfirmationMessage);
        var snapshot = new CustomResourceSnapshot
        {
            ResourceType = "Redis regions",
            Properties = [DashboardProperty.Flag(RegionProperty.CanFailBack, "", RegionsWatcher.CanFailBack(status))],
        };
        using var services = new ServiceCollection().BuildServiceProvider();
        Assert.Equal(expected, failback.UpdateState(new UpdateCommandStateContext { ResourceSnapshot = snapshot, Services = services }));
    }

    private static async Task<IDistributedApplicationTestingBuilder> BuildAsync(params string[] args)
        => await DistributedApplicationTestingBuilder.CreateAsync<Projects.AppHost>(args);
}
