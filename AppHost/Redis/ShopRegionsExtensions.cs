using Aspire.Hosting.Dotnet;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Hosting;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.AppHost;

/// <summary>Runs the shop in two regions on one machine if the setting <c>Redis:Regions</c> is true.</summary>
internal static class ShopRegionsExtensions
{
    public const string Key = "Redis:Regions";

    /// <summary>The suffix for the names of the services in the initial standby region.</summary>
    public const string StandbySuffix = $"-{StandbyRegion}";

    public const string StandbyRegion = "eu";

    private const string ActiveRegion = "us";
    private const string LatencyKey = "Redis:LinkLatency";

    public static bool HasRegions(this IConfiguration configuration) => configuration.GetValue<bool>(Key);

    /// <summary>Adds the servers of the standby region, and the witnesses.</summary>
    /// <exception cref="InvalidOperationException"><c>Redis:KeepData</c> is set, or the link latency is out of range.</exception>
    public static void AddStandbyServers(this IDistributedApplicationBuilder builder, IResourceBuilder<RedisSentinelResource> sentinel)
    {
        if (builder.Configuration.KeepsData())
        {
            throw new InvalidOperationException(
                $"{Key} and Redis:KeepData cannot be combined, because the link between the regions gets new ports at each start.");
        }
        var latency = builder.Configuration.GetSetting(LatencyKey, TimeSpan.Zero);
        if (latency > TimeSpan.FromSeconds(10))
        {
            throw new InvalidOperationException($"{LatencyKey} is {latency}; it must be between 0 and 10 s.");
        }
        var witnesses = builder.AddRedlockNodes("witnesses", 3)
            .WithTlsOfShop();
        sentinel.WithStandbyRegion(StandbyRegion, witnesses, ActiveRegion).WithLink(latency);
    }

    /// <summary>Returns the regions of the shop's Redis resource; null if it has no standby.</summary>
    public static IResourceBuilder<RedisRegionsResource>? FindRegions(this IResourceBuilder<IResourceWithConnectionString> redis)
    {
        var regions = (redis.Resource as RedisSentinelResource)?.Regions;
        return regions is null ? null : redis.ApplicationBuilder.CreateResourceBuilder(regions);
    }

    /// <summary>If there is a standby region, adds its copy of each service, and the agents of both regions.</summary>
    public static void AddStandbyServicesIfEnabled(
        this IDistributedApplicationBuilder builder,
        IResourceBuilder<IResourceWithConnectionString> redis,
        ShopKeys keys)
    {
        if (redis.FindRegions() is not { } regions)
        {
            return;
        }
        foreach (var service in ShopService.All)
        {
            builder.AddProjectOnAnyPort(service.Name + StandbySuffix, service.Project)
                .WithRedisSettings()
                .WithRegion(regions, standby: true, user: service.User);
        }
        var standby = new Shop(builder, StandbySuffix);
        var inventory = standby.Services[ShopService.Inventory].WithApi(keys);
        standby.Services[ShopService.Orders]
            .WithEnvironment($"services__{ShopService.Inventory.Name}__http__0", inventory.GetEndpoint("http"))
            .WaitFor(inventory)
            .WithApi(keys)
            .WithShopPage()
            .WithOperatorPage();

        // In production, run two agents in each region, so that one can replace the other.
        builder.AddProjectOnAnyPort($"region-agent-{ActiveRegion}", "deploy/Regions.Agent")
            .WithRegionControl(regions, standby: false);
        builder.AddProjectOnAnyPort($"region-agent-{StandbyRegion}", "deploy/Regions.Agent")
            .WithRegionControl(regions, standby: true);
    }

    /// <summary>Adds a project without its launch profile, whose fixed port another instance may use.</summary>
    private static IResourceBuilder<DotnetProjectResource> AddProjectOnAnyPort(
        this IDistributedApplicationBuilder builder,
        string name,
        string project)
    {
        var path = $"../{project}/{Path.GetFileName(project)}.csproj";
        return builder.AddDotnetProject(name, path, options => options.ExcludeLaunchProfile = true)
            .WithHttpEndpoint()
            .WithEnvironment("ASPNETCORE_ENVIRONMENT", builder.Environment.EnvironmentName);
    }
}
